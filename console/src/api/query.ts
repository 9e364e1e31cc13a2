// A request that a component keeps up to date.
import { useEffect, useRef, useState } from "preact/hooks";

export interface Query<T> {
  data?: T;
  error?: Error;
}

interface Refresh {
  /** The milliseconds after which the request is repeated. */
  every?: number;
  /** A change of these values repeats it sooner. */
  on?: unknown[];
}

/** The shortest time between two requests. */
const pause = 1500;

/** Loads anew for each key; an empty key loads nothing. A hidden tab repeats no request. An error keeps the old data. */
export function useQuery<T>(key: string, load: (signal: AbortSignal, last?: T) => Promise<T>, refresh: Refresh = {}): Query<T> {
  const [state, setState] = useState<Query<T> & { key?: string }>({});
  const latest = useRef({ load, refresh });
  latest.current = { load, refresh };
  useEffect(() => {
    if (!key) return;
    const stop = new AbortController();
    let data: T | undefined;
    let timer = 0;
    const run = async () => {
      const { every = Number.POSITIVE_INFINITY, on = [] } = latest.current.refresh;
      let error: Error | undefined;
      try {
        data = await latest.current.load(AbortSignal.any([stop.signal, AbortSignal.timeout(30_000)]), data);
      } catch (failure) {
        error = failure as Error;
      }
      if (stop.signal.aborted) return;
      setState({ key, data, error });
      const due = performance.now() + (error ? 5000 : every);
      const wait = () => {
        const changed = latest.current.refresh.on?.some((value, i) => value !== on[i]);
        if (!document.hidden && (changed || performance.now() >= due)) run();
        else timer = window.setTimeout(wait, 200);
      };
      timer = window.setTimeout(wait, pause);
    };
    run();
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [key]);
  return state.key === key ? state : {};
}
