import type { Search } from '../section';
import { images, snapshots, volumes } from './kinds';

export const search: Search = (text) => ({
  ...volumes.search('Volumes', text),
  ...snapshots.search('Snapshots', text),
  ...images.search('Images', text),
});
