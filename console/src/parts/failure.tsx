import Alert from '@cloudscape-design/components/alert';
import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import Link from '@cloudscape-design/components/link';
import { getSession } from '../session';
import { settings } from '../settings';

interface ServiceError extends Error {
  $metadata?: { httpStatusCode?: number; requestId?: string };
}

export const isDenied = (error: Error) =>
  /^(AccessDenied|AuthorizationError|UnauthorizedOperation|Forbidden)/.test(error.name);

export const isGone = (error: Error) => /NotFound|^NoSuch/.test(error.name);

/** Returns the error for a resource that a successful response does not contain. */
export const notFound = (what: string) => Object.assign(new Error(`${what} does not exist.`), { name: 'NotFound' });

function describe(error: ServiceError): [header: string, message: string] {
  if (isDenied(error)) {
    // EC2 appends a long encoded message, which the link "why?" makes needless.
    return ['You are not allowed to do this', error.message.replace(/ Encoded authorization failure message:.*/s, '')];
  }
  if (isGone(error)) return ['This does not exist, or no longer exists', error.message];
  // The SDK may have added an earlier response's status to a timeout, so this test comes first.
  if (error.name === 'TimeoutError') {
    return ['The request timed out', `The server at ${settings.endpoint} is busy or unreachable.`];
  }
  const status = error.$metadata?.httpStatusCode;
  if (status) return [status >= 500 ? 'Server error' : 'The server rejected the request', error.message];
  if (/fetch|NetworkError|Load failed/i.test(error.message)) {
    const tls = settings.endpoint.startsWith('https:') ? ', and that this browser trusts its certificate' : '';
    return ['The server does not respond', `Check that the server runs at ${settings.endpoint}${tls}.`];
  }
  return ['The operation failed', error.message];
}

/** Explains an error with the server's message and request ID. A refusal has a link to the statement that decided. */
export function Failure({ error, retry }: { error: ServiceError; retry?: () => void }) {
  const [header, message] = describe(error);
  const requestId = error.$metadata?.requestId;
  const denied = isDenied(error);
  return (
    <div role="alert">
      <Alert
        type={denied || isGone(error) ? 'warning' : 'error'}
        header={header}
        action={retry && !denied && !isGone(error) && <Button onClick={retry}>Try again</Button>}
      >
        {message}{' '}
        {denied && requestId && getSession() && (
          <Link variant="primary" href={`/iam/why/${requestId}`}>
            why?
          </Link>
        )}
        {requestId && (
          <Box variant="small" display="block">
            {error.name}, request ID {requestId}
          </Box>
        )}
      </Alert>
    </div>
  );
}
