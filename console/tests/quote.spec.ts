import { execFileSync } from 'node:child_process';
import { expect, test } from '@playwright/test';
import { quote } from '../src/aws/cli';

const printed = (word: string) => execFileSync('bash', ['-c', `printf %s ${quote(word)}`], { encoding: 'utf8' });

test('a quoted name is one word, and has no character that a terminal acts on', () => {
  const names = ['', '=ls', "a'b", "\\'; id #", 'a\\', '\\\\x', '$(id) `id` !!', 'a\nb', 'a\r\tb', '\u202egpj.sh'];
  for (const name of [...names, 'a\x03id\n', '\x1b[201~\x15id\n', "\\\x7f'\u009b1"]) {
    expect(printed(name)).toBe(name);
    expect(quote(name).replaceAll('\n', '')).toMatch(/^[ -~]+$/);
  }
  expect(printed('important\0/')).not.toBe('important/');
});
