/** A Nest application with the manual's storage. Decorators are called as functions, so it needs no compiler. */
import { Controller, Get, Module } from '@nestjs/common'
import { APP_GUARD, NestFactory } from '@nestjs/core'
import { ThrottlerGuard } from '@nestjs/throttler'
import { throttler } from './recipe.mjs'

class Routes {
  hello() {
    return 'hello'
  }
}
Get('hello')(Routes.prototype, 'hello', Object.getOwnPropertyDescriptor(Routes.prototype, 'hello'))
Controller()(Routes)

class Application {}
Module({
  imports: [throttler],
  controllers: [Routes],
  providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }],
})(Application)

await (await NestFactory.create(Application, { logger: false })).listen(process.env.PORT, '127.0.0.1')
