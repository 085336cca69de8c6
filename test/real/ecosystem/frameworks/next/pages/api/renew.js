export default async function renew(_, response) {
  await response.revalidate('/old')
  response.end()
}
