import { lazy } from '../parts/lazy';
import type { View } from '../section';

export const homeViews: View[] = [
  { path: '/', label: 'Home', page: lazy(() => import('./home'), 'Home') },
  { path: '/search', page: lazy(() => import('./search'), 'SearchResults') },
];
