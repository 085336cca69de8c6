/** Only the build can render this page, as if it needed the build's secrets. */
export function getStaticProps() {
  if (process.env.REPLICA) throw new Error('rendered outside the build')
  return { props: { text: 'made:build:;' } }
}

export default function Page({ text }) {
  return <p>{text}</p>
}
