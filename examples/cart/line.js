/** A proxy for all traffic between the nodes. Cutting it creates a network partition. */
import { connect, createServer } from 'node:net'

export class Line {
  #isCut = false
  #sockets = new Set()

  get isCut() {
    return this.#isCut
  }

  set isCut(isCut) {
    this.#isCut = isCut
    if (isCut) for (const socket of this.#sockets) socket.destroy()
  }

  /** Forwards connections from one port to the other, unless the line is cut. */
  lead(from, to) {
    const server = createServer((near) => {
      if (this.#isCut) return near.destroy()
      const far = connect(to, '127.0.0.1')
      for (const [socket, other] of [
        [near, far],
        [far, near],
      ]) {
        this.#sockets.add(socket)
        socket.on('error', () => {})
        socket.on('close', () => {
          this.#sockets.delete(socket)
          other.destroy()
        })
        socket.pipe(other)
      }
    })
    return new Promise((resolve, reject) => {
      server.once('error', reject)
      server.listen(from, '127.0.0.1', resolve)
    })
  }
}
