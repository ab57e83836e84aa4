import {
  DeactivateMFADeviceCommand,
  DeleteVirtualMFADeviceCommand,
  ListMFADevicesCommand,
  type MFADevice,
} from '@aws-sdk/client-iam';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { time } from '../parts/format';
import { ResourceTable } from '../parts/table';
import { addMFADevice } from '../signin/mfa';
import type { Step } from './deletion';

export const devicesOf = (UserName: string) =>
  iam(ListMFADevicesCommand, { UserName }).map((out) => out.MFADevices ?? []);

export const deviceSteps = ({ UserName, SerialNumber }: MFADevice): Step[] => [
  [`assignment of ${SerialNumber}`, iam(DeactivateMFADeviceCommand, { UserName, SerialNumber })],
  [`MFA device ${SerialNumber}`, iam(DeleteVirtualMFADeviceCommand, { SerialNumber })],
];

const removeDevices = (devices: MFADevice[]) =>
  action({
    label: 'Remove',
    needs: 'iam:DeactivateMFADevice',
    disabled: devices.length === 0,
    destroys: devices.map((device) => `MFA device ${device.SerialNumber}`),
    calls: () => devices.flatMap(deviceSteps).map(([, call]) => call),
    done: `Removed: ${devices.map((device) => device.SerialNumber).join(', ')}.`,
  });

/** Lists the MFA devices of a user. The ID of the account stands for its root. */
export function MFADevices({ user, title = 'MFA devices' }: { user: string; title?: string }) {
  return (
    <ResourceTable
      title={title}
      description="With a device, each sign-in needs a code."
      rows={devicesOf(user)}
      id={(device) => device.SerialNumber ?? ''}
      columns={{ 'Serial number': (device) => device.SerialNumber, Enabled: (device) => time(device.EnableDate) }}
      actions={(devices) => [removeDevices(devices), addMFADevice(user)]}
    />
  );
}
