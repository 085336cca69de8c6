/** An application that counts a visitor's visits. Nothing of a session is in this process: any number of such processes can share the work. */
import express from 'express'
import session from 'express-session'
import { open } from 'rotunda/client'
import { RotundaStore } from 'rotunda/express-session'

const {
  PORT = '3000',
  NODES = 'http://localhost:7400,http://localhost:7401,http://localhost:7402',
  SECRET = 'another one in earnest',
} = process.env

const store = new RotundaStore(open(NODES.split(',')))

const app = express()
app.use(session({ store, secret: SECRET, resave: false, saveUninitialized: false }))

app.get('/', (request, response) => {
  request.session.visits = (request.session.visits ?? 0) + 1
  response.type('text').send(`Visit ${request.session.visits}\n`)
})

app.post('/logout', (request, response, next) => {
  request.session.destroy((error) => (error ? next(error) : response.type('text').send('Logged out\n')))
})

app.listen(Number(PORT), 'localhost', (error) => {
  if (error) throw error
  console.log(`The application is at http://localhost:${PORT}`)
})
