import { type Form, TextField } from '../parts/fields';

export const noNewPassword = { newPassword: '', repeated: '' };

type Values = typeof noNewPassword;

export const isConfirmed = ({ newPassword, repeated }: Values) => newPassword !== '' && newPassword === repeated;

/** The fields for a password that is typed twice. */
export function NewPassword({ form }: { form: Pick<Form<Values>, 'values' | 'set'> }) {
  const { newPassword, repeated } = form.values;
  const common = { type: 'password', autoComplete: 'new-password' } as const;
  return (
    <>
      <TextField {...common} label="New password" value={newPassword} onChange={(v) => form.set({ newPassword: v })} />
      <TextField
        {...common}
        label="Confirm new password"
        value={repeated}
        onChange={(v) => form.set({ repeated: v })}
        errorText={!newPassword.startsWith(repeated) && 'The passwords do not match.'}
      />
    </>
  );
}
