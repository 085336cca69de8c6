/** Loaded by ava before each test file, so that a bug fails it although a node in its process has contained that. */
process.on('warning', (warning) => {
  if (warning.name === 'RotundaBug') throw warning
})
