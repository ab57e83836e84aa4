import { GetObjectCommand, type HeadObjectOutput } from '@aws-sdk/client-s3';
import Box from '@cloudscape-design/components/box';
import SegmentedControl from '@cloudscape-design/components/segmented-control';
import { useState } from 'react';
import { s3 } from '../aws/s3';
import { bytes } from '../parts/format';
import { Load } from '../parts/load';
import { Panel, Stack } from '../parts/page';
import type { Address } from './keys';
import { checkReadable, presign } from './read';

// No content of an object ever has the console's origin. Text is a text node, HTML is in a sandbox without script, and
// images and media have URLs of the endpoint. A blob: URL would not do: opened in a tab, it has the console's origin.

const maxText = 256 << 10;

interface Props {
  object: Address;
  head: HeadObjectOutput;
}

/** Reads the beginning of an object. It asks for no range, since a part of a compressed body cannot be decoded. */
const readText = ({ object, head }: Props) =>
  s3(GetObjectCommand, object).chain(`text ${head.ETag}`, async ({ Body }, signal) => {
    const reader = Body?.transformToWebStream().getReader();
    const decoder = new TextDecoder();
    let [text, size] = ['', 0];
    while (reader && size <= maxText) {
      signal.throwIfAborted();
      const { value } = await reader.read();
      if (!value) break;
      text += decoder.decode(value.subarray(0, maxText - size), { stream: true });
      size += value.length;
    }
    await reader?.cancel();
    return { text, cut: size > maxText };
  });

const looksBinary = (text: string) => text.includes('\0') || text.split('\ufffd').length > 2 + text.length / 20;

const Note = ({ children }: { children: string }) => <Box color="text-body-secondary">{children}</Box>;

function Text({ text, cut, html }: { text: string; cut: boolean; html: boolean }) {
  const [view, setView] = useState('page');
  if (!text) return <Note>The object is empty.</Note>;
  if (looksBinary(text)) return <Note>There is no preview of this kind of object. Download it instead.</Note>;
  const policy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";
  return (
    <Stack>
      {html && (
        <SegmentedControl
          label="View"
          selectedId={view}
          options={[
            { id: 'page', text: 'Page without script' },
            { id: 'source', text: 'Source' },
          ]}
          onChange={({ detail }) => setView(detail.selectedId)}
        />
      )}
      {html && view === 'page' ? (
        <iframe
          title="Content"
          sandbox=""
          srcDoc={`<!doctype html><meta http-equiv="Content-Security-Policy" content="${policy}">${text}`}
          style={{ width: '100%', height: '60vh', border: 0, background: 'white', colorScheme: 'light' }}
        />
      ) : (
        <pre className="text">{text}</pre>
      )}
      {cut && <Note>{`These are the first ${bytes(maxText)}.`}</Note>}
    </Stack>
  );
}

function Media({ kind, url }: { kind: string; url: string }) {
  // The URL is signed again at every reload, which must not restart a video.
  const [src] = useState(url);
  const [failed, setFailed] = useState(false);
  const common = { src, onError: () => setFailed(true), style: { maxWidth: '100%', maxHeight: '70vh' } };
  if (failed) return <Note>{`The browser cannot show this ${kind}. Download it instead.`}</Note>;
  if (kind === 'image') return <img alt="Content" {...common} />;
  const Player = kind === 'video' ? 'video' : 'audio';
  return <Player aria-label="Content" controls preload="metadata" {...common} />;
}

export function Preview({ object, head }: Props) {
  const type = head.ContentType?.toLowerCase() ?? '';
  const kind = type.match(/^(image|video|audio)\//)?.[1];
  const sign = () => presign({ ...object, ResponseContentDisposition: 'attachment' }, 12 * 3600);
  return (
    <Panel title="Preview">
      {kind ? (
        <Load key={head.ETag} call={checkReadable(object).chain(`preview ${head.ETag}`, sign)}>
          {(url) => <Media kind={kind} url={url} />}
        </Load>
      ) : (
        <Load call={readText({ object, head })}>
          {(read) => <Text {...read} html={type.startsWith('text/html')} />}
        </Load>
      )}
    </Panel>
  );
}
