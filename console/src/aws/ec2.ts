import { EC2Client } from '@aws-sdk/client-ec2';
import { clientConfig, service } from './call';

export const ec2 = service('ec2', () => {
  const client = new EC2Client(clientConfig());
  // A filter that matches little of a large account can give an empty page with a token. Such pages are skipped.
  client.middlewareStack.add((next) => async (args) => {
    for (let input: object = args.input; ; ) {
      const result = await next({ ...args, input });
      const { NextToken } = result.output as { NextToken?: string };
      if (!NextToken || Object.values(result.output).some((v) => Array.isArray(v) && v.length > 0)) return result;
      input = { ...input, NextToken };
    }
  });
  return client;
});
