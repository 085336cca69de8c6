/** The application's packages. The benchmark installs them before it starts the application, which only loads them. */
import { packageOf } from '../peers/programs.js'

interface RedisClient {
  sendCommand(command: string[]): Promise<unknown>
  set(...given: unknown[]): Promise<unknown>
  expire(...given: unknown[]): Promise<unknown>
}

interface StoreModule {
  readonly RedisStore: new (options: object) => unknown
}

export async function packages() {
  const session = (await packageOf('express-session', '1')) as (options: object) => unknown
  return {
    session,
    express: (await packageOf('express', '5')) as <Application>() => Application,
    rateLimit: ((await packageOf('express-rate-limit', '8')) as { rateLimit(options: object): unknown })
      .rateLimit,
    redis: (await packageOf('redis', '5')) as {
      createClient(options: object): { connect(): Promise<RedisClient> }
    },
    connectRedis: (await packageOf('connect-redis', '9')) as StoreModule,
    rateLimitRedis: (await packageOf('rate-limit-redis', '4')) as StoreModule,
  }
}
