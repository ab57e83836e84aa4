import { settings } from '../settings';
import { endpointRequest, readJSON, signer } from './admin';
import { Call } from './call';
import { commandLine } from './cli';

/** Returns a Cost Explorer call, whose requests and responses are plain JSON. */
export const ce = <T>(operation: string, input: object) =>
  Call.of(commandLine('ce', operation, input), async (signal) => {
    const request = endpointRequest('POST', '/', JSON.stringify(input));
    request.headers['content-type'] = 'application/x-amz-json-1.1';
    request.headers['x-amz-target'] = `AWSInsightsIndexService.${operation}`;
    const { method, headers, body } = await signer('ce').sign(request);
    return readJSON<T>(await fetch(settings.endpoint, { method, headers, body, signal }));
  });
