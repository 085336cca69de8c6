export const getStaticProps = () => ({
  props: { text: `made:${process.env.REPLICA ?? 'build'}:${Math.random()};` },
})

export default function Page({ text }) {
  return <p>{text}</p>
}
