// The client that the recipes in this folder use. Replace this file with the one that opens your application's client.
import { open } from 'rotunda-client'

export const db = open((process.env.ROTUNDA_URL ?? 'http://localhost:7400').split(','))
