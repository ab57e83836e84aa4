import { execFileSync } from 'node:child_process';
import { expect, test } from '@playwright/test';
import { commandLine, quote } from '../src/aws/cli';

const printed = (word: string) => execFileSync('bash', ['-c', `printf %s ${quote(word)}`], { encoding: 'utf8' });

test('a quoted name is one word, and has no character that a terminal acts on', () => {
  const names = ['', '=ls', "a'b", "\\'; id #", 'a\\', '\\\\x', '$(id) `id` !!', 'a\nb', 'a\r\tb', '\u202egpj.sh'];
  for (const name of [...names, 'a\x03id\n', '\x1b[201~\x15id\n', "\\\x7f'\u009b1"]) {
    expect(printed(name)).toBe(name);
    expect(quote(name).replaceAll('\n', '')).toMatch(/^[ -~]+$/);
  }
  expect(printed('important\0/')).not.toBe('important/');
});

test('options have the names that the AWS CLI gives them', () => {
  expect(commandLine('sns', 'Subscribe', { Endpoint: 'e' })).toMatch(/ subscribe --notification-endpoint e$/);
  expect(commandLine('ec2', 'RunInstances', { DisableApiTermination: false, DisableApiStop: false })).toMatch(
    / run-instances --enable-api-termination --no-disable-api-stop$/,
  );
  expect(commandLine('ec2', 'DeleteNetworkAclEntry', { Egress: false })).toMatch(/-entry --ingress$/);
  expect(commandLine('ec2', 'DeleteNetworkAclEntry', { Egress: true })).toMatch(/-entry --egress$/);
});
