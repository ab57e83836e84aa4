import type { Search } from '../section';
import { images, snapshots, volumes } from './kinds';

export const search: Search = (text) => ({
  Volumes: volumes.search(text),
  Snapshots: snapshots.search(text),
  Images: images.search(text),
});
