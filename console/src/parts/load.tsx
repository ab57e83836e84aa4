import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { type ReactNode, useState } from 'react';
import useSWR, { useSWRConfig } from 'swr';
import type { Call } from '../aws/call';
import { getSession } from '../session';
import { Failure } from './failure';

/** How long a page waits for the server, in milliseconds. */
export const readTimeout = 15_000;

/** Milliseconds between reloads, or a function that chooses them from the result; 0 means no reloads. */
export type Refresh<T> = number | ((result: T | undefined) => number);

/** Makes a reading call and keeps its result. Without a call, nothing is loaded. */
export function useCall<T>(call: Call<T> | undefined, refresh: Refresh<T> = 0) {
  const [period, setPeriod] = useState(0);
  const { data, error, isLoading, mutate } = useSWR<{ response: unknown }, Error>(
    call?.key ?? null,
    async () => ({ response: await call?.fetch(AbortSignal.timeout(readTimeout)) }),
    {
      shouldRetryOnError: false,
      dedupingInterval: 0,
      refreshInterval: period,
    },
  );
  // After an error, an older result would show a state that was not observed.
  const result = error || !data ? undefined : call?.convert(data.response);
  const wanted = typeof refresh === 'number' ? refresh : refresh(result);
  if (wanted !== period) setPeriod(wanted);
  return {
    data: result,
    error,
    loading: isLoading && !data,
    reload: () => void mutate(),
  };
}

/** Returns a function that repeats the calls of all that is shown. */
export function useReloadAll() {
  const { mutate } = useSWRConfig();
  const key = getSession()?.accessKeyId;
  // The cache is discarded with its session, and an action may have signed out.
  return () => void (key === getSession()?.accessKeyId && mutate(() => true));
}

export const Loading = () => <StatusIndicator type="loading">Loading</StatusIndicator>;

/** Shows the result of a call, or that it is on its way, or why it has failed. */
export function Load<T>(props: { call: Call<T>; refresh?: Refresh<T>; children: (result: T) => ReactNode }) {
  const { data, error, loading, reload } = useCall(props.call, props.refresh);
  if (error) return <Failure error={error} retry={reload} />;
  return loading ? <Loading /> : props.children(data as T);
}
