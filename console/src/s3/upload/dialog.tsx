import Box from '@cloudscape-design/components/box';
import TokenGroup from '@cloudscape-design/components/token-group';
import { Call } from '../../aws/call';
import { aws, quote } from '../../aws/cli';
import { action } from '../../parts/action';
import { showBackgroundWork } from '../../parts/background';
import { type Binding, CheckField } from '../../parts/fields';
import { bytes } from '../../parts/format';
import { count, quotedURI, s3URI } from '../keys';
import { FilePicker, type Files } from './files';
import { UploadBanner } from './progress';
import { enqueue, maxFiles } from './queue';

/** The most names that the dialog lists. */
const maxShown = 10;

/** Returns the name of the file or directory that the user has chosen. */
const topOf = (path: string) => path.replace(/\/.*/s, '/');

const topsOf = (files: Files) => [...new Set([...files.keys()].map(topOf))];

function FilesField({ value, onChange }: Binding<Files>) {
  const tops = topsOf(value);
  const size = [...value.values()].reduce((sum, file) => sum + file.size, 0);
  const remove = (top?: string) => onChange(new Map([...value].filter(([path]) => topOf(path) !== top)));
  return (
    <div>
      <FilePicker onFiles={(added) => onChange(new Map([...value, ...added]))} />
      <TokenGroup
        items={tops.slice(0, maxShown).map((label) => ({ label, dismissLabel: `Remove ${label}` }))}
        onDismiss={({ detail }) => remove(tops[detail.itemIndex])}
      />
      {value.size > 0 && (
        <Box padding={{ top: 'xs' }}>
          {tops.length > maxShown && `And ${tops.length - maxShown} more. `}
          In all {count(value.size, 'file')}, {bytes(size)}.
        </Box>
      )}
    </div>
  );
}

function commandLine(bucket: string, prefix: string, files: Files, replace: boolean) {
  const tops = topsOf(files);
  const lines = tops.slice(0, maxShown).map((top) => {
    const options = `${top.endsWith('/') ? ' --recursive' : ''}${replace ? '' : ' --no-overwrite'}`;
    return `${aws} s3 cp ${quote(`./${top}`)} ${quotedURI(bucket, prefix + top)}${options}`;
  });
  return [...lines, ...(tops.length > maxShown ? ['# and so on for the other files'] : [])].join('\n');
}

export const uploadFiles = (bucket: string, prefix: string, dropped: Files = new Map()) =>
  action({
    label: 'Upload',
    needs: 's3:PutObject',
    primary: true,
    initial: { files: dropped, replace: true },
    fields: (form) => (
      <>
        <pre className="text">To {s3URI(bucket, prefix)}</pre>
        <FilesField {...form.bind('files')} />
        <CheckField
          label="Replace objects of the same name"
          description="Without versioning, the old content is lost. If this is off, files whose names are taken are skipped."
          {...form.bind('replace')}
        />
      </>
    ),
    calls: ({ files, replace }) => {
      if (files.size === 0) throw new Error('Add at least one file.');
      if (files.size > maxFiles) throw new Error(`Use the AWS CLI for more than ${count(maxFiles, 'file')}.`);
      return Call.of(commandLine(bucket, prefix, files, replace), async () => {
        enqueue(
          bucket,
          [...files].map(([path, file]) => [prefix + path, file]),
          replace,
        );
        showBackgroundWork(<UploadBanner />);
      });
    },
    done: '',
  });
