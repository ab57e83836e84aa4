import { ListAliasesCommand, ListKeysCommand } from '@aws-sdk/client-kms';
import { kms } from '../aws/kms';
import { listAliases } from '../kms/listing';
import { type Binding, CheckField, SelectField } from '../parts/fields';
import { NameLink } from '../parts/named';

/** The parameters of a request that ask for encryption. Without them, the source or the account's default decides. */
export interface Encryption {
  Encrypted?: true;
  KmsKeyId?: string | undefined;
}

const keys = kms(ListKeysCommand, { Limit: 1000 }).chain('with aliases', async ({ Keys = [] }, signal) => {
  const { Aliases = [] } = await kms(ListAliasesCommand, { Limit: 100 }).run(signal);
  const own = Keys.map(({ KeyId = '' }) => ({
    value: KeyId,
    label: Aliases.find((alias) => alias.TargetKeyId === KeyId)?.AliasName,
  })).filter(({ label }) => !label?.startsWith('alias/aws/'));
  return [{ value: '', label: 'The default key for volumes' }, ...own];
});

export function EncryptionFields({ value, onChange }: Binding<Encryption>) {
  return (
    <>
      <CheckField
        label="Encrypt"
        description="If the source is encrypted, the result is always encrypted."
        value={!!value.Encrypted}
        onChange={(checked) => onChange(checked ? { Encrypted: true } : {})}
      />
      {value.Encrypted && (
        <SelectField
          label="KMS key"
          choices={keys}
          value={value.KmsKeyId ?? ''}
          onChange={(key) => onChange({ Encrypted: true, KmsKeyId: key || undefined })}
        />
      )}
    </>
  );
}

/** Returns a link to the key of a volume or snapshot, or says that it has none. */
export function keyLink({ KmsKeyId }: { KmsKeyId?: string | undefined }) {
  const id = KmsKeyId?.split('/').at(-1);
  return id ? (
    <NameLink
      value={id}
      href={`/kms/keys/${encodeURIComponent(id)}`}
      name={listAliases(id).map((all) => all[0]?.AliasName)}
    />
  ) : (
    'Not encrypted'
  );
}
