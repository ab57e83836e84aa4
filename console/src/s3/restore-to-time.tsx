import { admin } from '../aws/admin';
import { Call } from '../aws/call';
import { endpointOption, quote } from '../aws/cli';
import { action, type Report } from '../parts/action';
import { CheckField, TextField } from '../parts/fields';
import { Code } from '../parts/format';
import { limited, quotedURI, s3URI } from './keys';

interface Input {
  bucket: string;
  prefix: string;
  time: string;
  apply: boolean;
}

interface Page {
  changes: { key: string; version?: string; error?: string }[];
  unchanged: number;
  next?: string;
}

/** How many keys of each kind the result lists. */
const maxShown = 20;

/** Goes through all pages, and returns a summary with the first changes. */
function restore(input: Input, report: Report) {
  const target = `${quotedURI(input.bucket, input.prefix)} ${quote(input.time)}${input.apply ? ' --apply' : ''}`;
  return Call.of(`aureole admin restore-to-time ${target} ${endpointOption}`, async (signal) => {
    const totals = { restore: 0, hide: 0, error: 0, unchanged: 0 };
    const [restored, hidden] = input.apply ? ['restored', 'hidden'] : ['to restore', 'to hide'];
    const summary = () =>
      `${totals.restore} ${restored}, ${totals.hide} ${hidden}, ${totals.unchanged} unchanged, ${totals.error} with errors.`;
    const lines: string[] = [];
    for (let after: string | undefined = ''; after !== undefined; ) {
      const page: Page = await admin<Page>('POST', '/buckets/restore-to-time', { ...input, after }).run(
        limited(signal),
      );
      for (const { key, version, error } of page.changes) {
        const change = version ? 'restore' : 'hide';
        const kind = error ? 'error' : change;
        if (++totals[kind] <= maxShown) lines.push(`${kind} ${JSON.stringify(key)} ${error ?? ''}`);
      }
      totals.unchanged += page.unchanged;
      report(summary());
      after = page.next;
    }
    return [summary(), ...lines].join('\n');
  });
}

export const restoreToTime = (bucket: string, prefix: string) =>
  action({
    label: 'Restore to time',
    needs: 'aureole:RestoreBucketToTime',
    long: true,
    initial: { time: '', preview: true },
    fields: (form) => (
      <>
        <TextField
          label="Point in time"
          description={`Returns ${s3URI(bucket, prefix)} to this time by adding versions and delete markers.`}
          placeholder="2027-01-02T15:04:05Z"
          {...form.bind('time')}
        />
        <CheckField label="Preview only" {...form.bind('preview')} />
      </>
    ),
    calls: ({ time, preview }, report) => {
      if (!/^\d{4}-\d\d-\d\dT\d\d:\d\d:[\d.]+(Z|[+-]\d\d:\d\d)$/.test(time)) {
        throw new Error('Enter a date, a time and a zone, as in 2027-01-02T15:04:05Z.');
      }
      return restore({ bucket, prefix, time, apply: !preview }, report);
    },
    done: '',
    result: (text) => <Code name="changes" text={text} />,
  });
