import { lazy } from '../../parts/lazy';

// The forms need the clients of KMS and IAM, which the list of objects should not wait for.
const load = () => import('./tabs');
const Properties = lazy(load, 'Properties');
const Permissions = lazy(load, 'Permissions');
const Management = lazy(load, 'Management');
const RequestMetrics = lazy(() => import('./request-metrics'), 'RequestMetrics');

/** The tabs with the settings of the bucket that the URL names. */
export const settingsTabs = {
  Properties: <Properties />,
  Permissions: <Permissions />,
  Management: <Management />,
  'Request metrics': <RequestMetrics />,
};
