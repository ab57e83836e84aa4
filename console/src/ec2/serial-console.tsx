import type { Instance } from '@aws-sdk/client-ec2';
import Alert from '@cloudscape-design/components/alert';
import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import Container from '@cloudscape-design/components/container';
import Header from '@cloudscape-design/components/header';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { useEffect, useRef, useState } from 'react';
import { endpointRequest, signer } from '../aws/admin';
import { Call } from '../aws/call';
import { Failure } from '../parts/failure';
import { useCall } from '../parts/load';
import { Stack } from '../parts/page';
import { settings } from '../settings';
import { imageOf, isSimulated, isTiny } from './calls';
import { simulated } from './connect';
import { consoleOutput } from './output';
import type { openTerminal } from './terminal';

const timeout = 15_000;

async function presign(id: string) {
  const request = endpointRequest('GET', `/openSerialConsole?instanceId=${id}`);
  const { path, query } = await signer('ec2-instance-connect').presign(request, { expiresIn: 300 });
  return `${settings.endpoint}${path}?${new URLSearchParams(query as Record<string, string>)}`;
}

/**
 * Fails with the reason of a refusal. A browser hides the response to a WebSocket's handshake, so this repeats the
 * request without the handshake. The server then checks everything except the connection to the guest.
 */
const refusal = (url: string, otherwise: string) =>
  Call.of('', async (signal) => {
    const response = await fetch(url, { signal, cache: 'no-store' });
    const { __type = '', message, Message } = await response.json().catch(() => ({}));
    const name = __type.split('#').at(-1);
    if (name === 'InvalidArgsException') throw new Error(otherwise);
    const $metadata = { httpStatusCode: response.status, requestId: response.headers.get('x-amzn-RequestId') };
    throw Object.assign(new Error(message ?? Message ?? response.statusText), { name, $metadata });
  });

const unreachable =
  'You may open this console, but the connection has failed. The instance may be simulated or have too many ' +
  'sessions, its host may be down, or a proxy may not forward WebSockets. "aureole console" prints the exact reason.';

interface Status {
  phase: 'idle' | 'connecting' | 'open' | 'closed';
  /** Why the server has closed the session. */
  reason?: string;
  error?: Error;
}

/** Keeps a terminal and its session until the component unmounts. */
function useSession(id: string, otherwise: string) {
  const element = useRef<HTMLDivElement>(null);
  const [status, setStatus] = useState<Status>({ phase: 'idle' });
  const [size, setSize] = useState<string>();
  const own = useRef<{ terminal?: ReturnType<typeof openTerminal>; socket?: WebSocket }>({}).current;
  useEffect(
    () => () => {
      own.socket?.close(1000);
      own.terminal?.dispose();
    },
    [own],
  );

  async function open() {
    const [{ openTerminal }, url, earlier] = await Promise.all([
      import('./terminal'),
      presign(id),
      // The session does not need permission to read the log.
      own.terminal
        ? ''
        : consoleOutput(id)
            .run(AbortSignal.timeout(2000))
            .catch(() => ''),
    ]);
    if (!element.current) return {};
    own.terminal ??= openTerminal(element.current, earlier, (rows, columns) => setSize(`rows ${rows} cols ${columns}`));
    const socket = new WebSocket(url.replace(/^http/, 'ws'));
    own.socket = socket;
    own.terminal.attach(socket);
    const timer = setTimeout(() => socket.close(), timeout);
    let opened = false;
    socket.onopen = () => {
      opened = true;
      clearTimeout(timer);
      setStatus({ phase: 'open' });
    };
    const { reason } = await new Promise<CloseEvent>((resolve) => socket.addEventListener('close', resolve));
    clearTimeout(timer);
    if (!opened && element.current) await refusal(url, otherwise).run(AbortSignal.timeout(timeout));
    return own.socket ? { reason: reason || 'the connection has broken' } : {};
  }

  function connect() {
    setStatus({ phase: 'connecting' });
    open().then(
      (end) => setStatus({ phase: 'closed', ...end }),
      (error) => setStatus({ phase: 'closed', error }),
    );
  }

  function disconnect() {
    own.socket?.close(1000);
    own.socket = undefined;
  }
  return { element, size, connect, disconnect, ...status };
}

/** The interactive serial console. It connects only on request, because a new session ends the previous one. */
export function SerialConsole({ instance: { InstanceId = '', ImageId } }: { instance: Instance }) {
  const { data: image } = useCall(imageOf(ImageId));
  const session = useSession(InstanceId, isSimulated(image) ? simulated : unreachable);
  const { phase, reason, error } = session;
  const open = phase === 'open';
  const panel = useRef<HTMLElement>(null);
  useEffect(() => {
    if (open) panel.current?.scrollIntoView({ block: 'end' });
  }, [open]);
  const login = isTiny(image) ? 'Log in as root, without a password.' : 'To log in, a user needs a password.';
  const header = (
    <Header
      description={`Press Enter for a prompt. ${login} Connecting closes any other session on this console.`}
      actions={
        <Button
          variant={open ? 'normal' : 'primary'}
          loading={phase === 'connecting'}
          onClick={open ? session.disconnect : session.connect}
        >
          {open ? 'Disconnect' : phase === 'closed' ? 'Reconnect' : 'Connect'}
        </Button>
      }
    >
      Serial console
    </Header>
  );
  const shown = phase !== 'idle' && !error;
  return (
    <section ref={panel} aria-label="Serial console" style={{ scrollMarginBottom: 16 }}>
      <Container header={header}>
        <Stack>
          <div role="status">
            {reason ? (
              <Alert>The session has ended: {reason}.</Alert>
            ) : (
              <StatusIndicator type={open ? 'success' : 'stopped'}>
                {open ? 'Connected' : 'Not connected'}
              </StatusIndicator>
            )}
          </div>
          {error && <Failure error={error} />}
          <div hidden={!shown} style={{ background: 'black', borderRadius: 8, padding: 8 }}>
            <div ref={session.element} style={{ height: 'max(420px, 100vh - 420px)', overflow: 'hidden' }} />
          </div>
          <Box variant="small">
            {open && (
              <>
                Shift+Tab leaves the terminal. For full-screen programs, run <code>stty {session.size}</code> first.{' '}
              </>
            )}
            From a shell, run <code>aureole console {InstanceId}</code>.
          </Box>
        </Stack>
      </Container>
    </section>
  );
}
