import test from 'ava'

/** Declares a serial test that Windows skips: there every signal kills a process, and none pauses it. */
export const onPosix = process.platform === 'win32' ? test.serial.skip : test.serial
