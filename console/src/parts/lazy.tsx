import { Component, type ComponentType, type ReactNode, useEffect, useState } from 'react';
import { Failure } from './failure';
import { Loading, readTimeout } from './load';

/** A component whose code is loaded when it is first shown, or earlier by preload. */
export type Lazy<Props = object> = ComponentType<Props> & { preload: () => Promise<void> };

/** Like React's lazy, whose Suspense would delay each page by 300 ms. `name` is an export of the module. */
export function lazy<Name extends string, Props extends object = object>(
  load: () => Promise<Record<Name, ComponentType<NoInfer<Props>>>>,
  name: Name,
): Lazy<Props> {
  let Loaded: ComponentType<Props> | undefined;
  const preload = async () => {
    Loaded = (await load())[name];
  };
  function Placeholder(props: Props) {
    const [outcome, setOutcome] = useState<Error | 'loaded' | undefined>(Loaded && 'loaded');
    useEffect(() => {
      if (outcome) return;
      preload().then(() => setOutcome('loaded'), setOutcome);
      const timer = setTimeout(() => Loaded || setOutcome(new DOMException('', 'TimeoutError')), readTimeout);
      return () => clearTimeout(timer);
    }, [outcome]);
    if (Loaded) return <Loaded {...props} />;
    // After an upgrade of the server, the files have other names.
    return outcome instanceof Error ? <Failure error={outcome} retry={() => location.reload()} /> : <Loading />;
  }
  return Object.assign(Placeholder, { preload });
}

/** Shows the error of a page that cannot be rendered, instead of a blank window. */
export class ErrorBoundary extends Component<{ children: ReactNode }, { error?: Error }> {
  override state: { error?: Error } = {};

  static getDerivedStateFromError = (error: Error) => ({ error });

  override render() {
    const { error } = this.state;
    return error ? <Failure error={error} retry={() => location.reload()} /> : this.props.children;
  }
}
