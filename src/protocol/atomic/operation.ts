export * from '../../wire/atomic-operation.js'
