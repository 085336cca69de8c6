import pino from 'pino'
import type { Log } from '../ports/log.js'
import { LOG_EVENTS, type LogEvent } from '../ports/log-events.js'
import { Output } from './output.js'
import { plainJson } from './plain-json.js'
import { readableLine } from './readable-line.js'
import { withSourceLines } from './source-lines.js'

const LOG_LEVELS = ['debug', 'info', 'warn', 'error'] as const
export type LogLevel = (typeof LOG_LEVELS)[number]

export interface LogOptions {
  readonly level: LogLevel
  /** The node's name, in every line. */
  readonly node: string
  /** Lines for a person instead of JSON. */
  readonly readable: boolean
}

/** Where finished lines go, each with its newline. */
export interface LineSink {
  write(line: string): void
}

export interface ProcessLog extends Log {
  /** Resolves when everything is written, or after `withinMs`. */
  written(withinMs: number): Promise<void>
  /** Logs the process's final error synchronously, even if the thread pool is stuck. */
  last(event: LogEvent, fields?: Record<string, unknown>): void
}

/** The log of this process, on standard output: one JSON object a line, or readable lines. Nothing ever waits for it. */
export function processLog(options: LogOptions): ProcessLog {
  const gap = (lines: number): string => {
    let text = ''
    const one = { write: (line: string) => (text = line) }
    makeLog({ ...options, level: 'warn' }, one).warn('log-lines-lost', { lines })
    return text
  }
  const out = new Output({ fd: 1, gap })
  const last = makeLog(options, { write: (line: string) => out.writeLast(line) }).error
  return { ...makeLog(options, out), written: (withinMs) => out.emptied(withinMs), last }
}

/** A log that writes its lines to `sink`. */
export function makeLog(options: LogOptions, sink: LineSink): Log {
  const logger = pino(
    {
      level: options.level,
      base: { node: options.node },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    { write: (line: string) => sink.write(options.readable ? readableLine(line) : plainJson(line)) },
  )
  return logTo(logger)
}

/** A logger as pino's are: one object a line. */
export type Logger = Readonly<Record<LogLevel, (line: object) => void>>

export function logTo(logger: Logger): Log {
  const write = (level: LogLevel) => (event: LogEvent, fields?: Record<string, unknown>) =>
    logger[level]({ event, msg: LOG_EVENTS[event], ...(fields && plainErrors(fields)) })
  return { debug: write('debug'), info: write('info'), warn: write('warn'), error: write('error') }
}

/** Errors have no own enumerable fields, so that JSON would show `{}`. Any text may be a stack trace. */
function plainErrors(fields: Record<string, unknown>): Record<string, unknown> {
  const plain: Record<string, unknown> = {}
  for (const [name, value] of Object.entries(fields)) {
    if (value instanceof Error) plain[name] = plainErrors({ message: value.message, stack: value.stack })
    else plain[name] = typeof value === 'string' ? withSourceLines(value) : value
  }
  return plain
}
