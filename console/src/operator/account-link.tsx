import Link from '@cloudscape-design/components/link';
import { useCall } from '../parts/load';
import { accounts } from './api';

/** Links to the account whose ID is `value`, by its name if the user may read that. */
export function AccountLink({ value }: { value: string }) {
  const name = useCall(accounts).data?.find((account) => account.id === value)?.name;
  return <Link href={`/operator/accounts/${value}`}>{name || value}</Link>;
}
