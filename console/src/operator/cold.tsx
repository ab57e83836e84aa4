import { bytes } from '../parts/format';
import { Load } from '../parts/load';
import { Panel, Properties } from '../parts/page';
import { coldStores } from './api';

export function ColdPanel() {
  return (
    <Panel title="Remote tiers">
      <Load call={coldStores} refresh={30_000}>
        {({ stores }) =>
          stores.length === 0 ? (
            'Storage tiering is not configured. To set it up, see "aureole admin cold".'
          ) : (
            <Properties
              of={Object.fromEntries(
                stores.map((store) => [
                  store.target,
                  `${store.classes.join(', ') || 'No class'}: ${bytes(store.bytes)}, ${store.locks ? 'with' : 'without'} Object Lock`,
                ]),
              )}
            />
          )
        }
      </Load>
    </Panel>
  );
}
