import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import SpaceBetween from '@cloudscape-design/components/space-between';
import { colorBorderDividerDefault, colorBorderItemFocused } from '@cloudscape-design/design-tokens';
import { type DragEvent, type ReactNode, useRef, useState } from 'react';
import { Failure } from '../../parts/failure';
import { maxFiles } from './queue';

/** Files by their paths below the directory that they were chosen in. */
export type Files = Map<string, File>;

async function collect(entry: FileSystemEntry, files: Files) {
  if (files.size > maxFiles) return;
  if (entry.isFile) {
    const file = await new Promise<File>((resolve, reject) => (entry as FileSystemFileEntry).file(resolve, reject));
    files.set(entry.fullPath.slice(1), file);
    return;
  }
  // A reader returns the entries of a directory in batches, and an empty batch at the end.
  const reader = (entry as FileSystemDirectoryEntry).createReader();
  const read = () => new Promise<FileSystemEntry[]>((resolve, reject) => reader.readEntries(resolve, reject));
  for (let batch = await read(); batch.length > 0; batch = await read()) {
    for (const child of batch) await collect(child, files);
  }
}

async function droppedFiles({ items }: DataTransfer) {
  // The items can be read only during the event.
  const dropped = [...items].map((item) => [item.webkitGetAsEntry(), item.getAsFile()] as const);
  const files: Files = new Map();
  for (const [entry, file] of dropped) {
    if (entry?.isDirectory) await collect(entry, files);
    else if (file) files.set(file.name, file);
  }
  return files;
}

/** Takes files and directories that are dropped on its children. Cloudscape's drop zone cannot read directories. */
export function DropTarget({ onFiles, children }: { onFiles: (files: Files) => void; children: ReactNode }) {
  const [over, setOver] = useState(false);
  const [error, setError] = useState<Error>();
  const handle = (event: DragEvent) => {
    if (!event.dataTransfer.types.includes('Files')) return;
    event.preventDefault();
    setOver(event.type === 'dragover');
    if (event.type !== 'drop') return;
    setError(undefined);
    droppedFiles(event.dataTransfer).then(onFiles, setError);
  };
  const outline = over ? `2px dashed ${colorBorderItemFocused}` : undefined;
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: the buttons of FilePicker do the same from the keyboard
    <div onDragOver={handle} onDragLeave={handle} onDrop={handle} style={{ outline, borderRadius: 16 }}>
      {error && <Failure error={error} />}
      {children}
    </div>
  );
}

function Picker({ label, directory, onFiles }: { label: string; directory?: true; onFiles: (files: Files) => void }) {
  const input = useRef<HTMLInputElement>(null);
  return (
    <>
      <Button formAction="none" onClick={() => input.current?.click()}>
        {label}
      </Button>
      <input
        ref={input}
        type="file"
        hidden
        multiple
        {...(directory && { webkitdirectory: '' })}
        onChange={({ target }) => {
          onFiles(new Map([...(target.files ?? [])].map((file) => [file.webkitRelativePath || file.name, file])));
          target.value = '';
        }}
      />
    </>
  );
}

export function FilePicker({ onFiles }: { onFiles: (files: Files) => void }) {
  return (
    <DropTarget onFiles={onFiles}>
      <div style={{ border: `2px dashed ${colorBorderDividerDefault}`, borderRadius: 16, padding: 20 }}>
        <SpaceBetween size="s" alignItems="center">
          <Box color="text-body-secondary">Drop files and directories here</Box>
          <SpaceBetween size="xs" direction="horizontal">
            <Picker label="Add files" onFiles={onFiles} />
            <Picker label="Add directory" directory onFiles={onFiles} />
          </SpaceBetween>
        </SpaceBetween>
      </div>
    </DropTarget>
  );
}
