import type { Call } from './aws/call';
import type { Lazy } from './parts/lazy';

/** A view with a URL. Views with a label are in the navigation. */
export interface View {
  /** A wouter route pattern: /ec2/volumes/:id. */
  path: string;
  label?: string;
  /**
   * The reading action without which the navigation leaves the view out, and after a space its resource if that is not
   * "*". REGION and ACCOUNT stand for the user's. A view that needs nothing is shown whenever its section is.
   */
  needs?: string;
  page: Lazy;
}

/** A resource that the search has found. */
export interface Hit {
  id: string;
  name?: string | undefined;
  href: string;
}

/** Returns the calls that find resources by ID, name or tag, by the plural names of the resources. */
export type Search = (text: string) => Record<string, Call<Hit[]>>;

/** A group of the navigation. Its module must not import an SDK client, since every page loads the module. */
export interface Section {
  title: string;
  views: View[];
  search?: () => Promise<{ search: Search }>;
}
