import { GetConsoleOutputCommand, GetConsoleScreenshotCommand, type Instance } from '@aws-sdk/client-ec2';
import Button from '@cloudscape-design/components/button';
import { ec2 } from '../aws/ec2';
import { CommandLine } from '../parts/action';
import { saveFile } from '../parts/format';
import { Load } from '../parts/load';
import { Panel, Stack } from '../parts/page';

export const fromBase64 = (text: string) => Uint8Array.from(atob(text), (c) => c.charCodeAt(0));

// biome-ignore lint/suspicious/noControlCharactersInRegex: the control sequences of ECMA-48, and all other controls
const controls = /\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b\n]*|[ -/]*[0-~])|[^\P{Cc}\n\t]/gu;

/** Reads the end of what an instance has written to its serial console, as plain text. */
export const consoleOutput = (InstanceId: string) =>
  ec2(GetConsoleOutputCommand, { InstanceId, Latest: true }).map(({ Output = '' }) =>
    new TextDecoder().decode(fromBase64(Output)).replace(controls, ''),
  );

export function SystemLog({ id }: { id: string }) {
  const call = consoleOutput(id);
  // A reversed column begins scrolled to its end, and stays there while the log grows.
  const scrolling = { display: 'flex', flexDirection: 'column-reverse', maxHeight: '60vh', overflow: 'auto' } as const;
  return (
    <Panel title="System log" description="The most recent serial console output of the instance.">
      <Stack>
        <Load call={call} refresh={5000}>
          {(text) =>
            text ? (
              <>
                {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the log */}
                <figure aria-label="log" tabIndex={0} style={{ margin: 0, ...scrolling }}>
                  <pre className="text">{text}</pre>
                </figure>
                <div>
                  <Button iconName="download" onClick={() => saveFile(`${id}.log`, text)}>
                    Save the log
                  </Button>
                </div>
              </>
            ) : (
              'The guest has written nothing yet.'
            )
          }
        </Load>
        <CommandLine calls={[call.shownAs(`${call.cli} --query Output --output text`)]} />
      </Stack>
    </Panel>
  );
}

export function Screenshot({ instance: { InstanceId, State } }: { instance: Instance }) {
  if (State?.Name !== 'running') return <Panel title="Screenshot">Only a running instance has a screen.</Panel>;
  const call = ec2(GetConsoleScreenshotCommand, { InstanceId, WakeUp: true });
  const save = `${call.cli} --query ImageData --output text | base64 -d >screen.jpg`;
  return (
    <Panel title="Screenshot" description="A screenshot of the instance display. Reload to take a new one.">
      <Stack>
        <Load call={call}>
          {({ ImageData }) => (
            <img
              alt="The screen of the guest"
              src={`data:image/jpeg;base64,${ImageData}`}
              style={{ maxWidth: '100%' }}
            />
          )}
        </Load>
        <CommandLine calls={[call.shownAs(save)]} />
      </Stack>
    </Panel>
  );
}
