/** The hooks that react.ts calls. With this, the build needs neither React nor its types. */
declare module 'react' {
  export function useMemo<Value>(make: () => Value, dependencies: readonly unknown[]): Value
  export function useCallback<Callback>(callback: Callback, dependencies: readonly unknown[]): Callback
  export function useSyncExternalStore<State>(
    subscribe: (changed: () => void) => () => void,
    current: () => State,
    onServer: () => State,
  ): State
}
