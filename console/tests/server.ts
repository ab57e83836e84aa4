import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Sha256 } from '@aws-crypto/sha256-js';
import { CreateAccessKeyCommand, CreateUserCommand, IAMClient, PutUserPolicyCommand } from '@aws-sdk/client-iam';
import { SignatureV4 } from '@smithy/signature-v4';
import type { Session } from '../src/session';

export const binary = resolve(process.env.AUREOLE_TEST_BINARY ?? '../bin/aureole');

export interface Keys {
  accessKeyId: string;
  secretAccessKey: string;
  sessionToken?: string;
}

/** A real server in a temporary directory, with simulated instances unless the flags say otherwise. */
export class Server {
  readonly dir = mkdtempSync(join(tmpdir(), 'aureole-console-'));
  readonly data = join(this.dir, 'data');
  endpoint = '';
  console = '';
  log = '';
  root: Keys = { accessKeyId: '', secretAccessKey: '' };
  process?: ChildProcess;

  static async start(...flags: string[]) {
    const server = new Server();
    await server.start(...flags);
    return server;
  }

  /** Starts the server. A second start uses the same addresses. */
  async start(...flags: string[]) {
    const address = (url: string) => (url ? new URL(url).host : '127.0.0.1:0');
    const env = {
      PATH: process.env.PATH,
      AUREOLE_DATA: this.data,
      AUREOLE_LISTEN: address(this.endpoint),
      AUREOLE_CONSOLE_LISTEN: address(this.console),
      AUREOLE_CONSOLE_DIR: process.env.AUREOLE_CONSOLE_DIR,
      AUREOLE_ADMIN_LISTEN: 'off',
      AUREOLE_HYPERVISOR: 'test',
    };
    const info = join(this.data, 'server.json');
    rmSync(info, { force: true });
    this.process = spawn(binary, ['serve', ...flags], { env, stdio: ['ignore', 'ignore', 'pipe'] });
    this.process.stderr?.on('data', (text) => {
      this.log += text;
    });
    while (!existsSync(info)) {
      if (this.process.exitCode !== null) throw new Error(`the server did not start:\n${this.log}`);
      await sleep(20);
    }
    ({ endpoint: this.endpoint, console: this.console } = JSON.parse(readFileSync(info, 'utf8')));
    const file = readFileSync(join(this.data, 'credentials'), 'utf8');
    const value = (name: string) => file.match(`${name} *= *(\\S+)`)?.[1] ?? '';
    this.root = { accessKeyId: value('aws_access_key_id'), secretAccessKey: value('aws_secret_access_key') };
  }

  async stop(signal: NodeJS.Signals = 'SIGKILL') {
    if (this.process?.kill(signal)) await once(this.process, 'exit');
  }

  async remove() {
    await this.stop();
    rmSync(this.dir, { recursive: true, force: true });
  }

  /** The settings for an SDK client: `new S3Client(server.config())`. */
  config(keys = this.root) {
    return { endpoint: this.endpoint, region: 'us-east-1', credentials: { ...keys }, forcePathStyle: true };
  }

  /** Creates a user whose policy has the statements, and returns the user's access key. */
  async user(UserName: string, ...Statement: object[]): Promise<Keys> {
    const iam = new IAMClient(this.config());
    await iam.send(new CreateUserCommand({ UserName }));
    if (Statement.length > 0) {
      const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement });
      await iam.send(new PutUserPolicyCommand({ UserName, PolicyName: 'rights', PolicyDocument }));
    }
    const { AccessKey } = await iam.send(new CreateAccessKeyCommand({ UserName }));
    return { accessKeyId: AccessKey?.AccessKeyId ?? '', secretAccessKey: AccessKey?.SecretAccessKey ?? '' };
  }

  /** Returns what the browser stores when the owner of the keys is signed in. */
  async signIn(keys = this.root): Promise<Session> {
    const { protocol, hostname, host, pathname: path, href } = new URL(`${this.endpoint}/_aureole/signin/access-key`);
    const signer = new SignatureV4({ ...this.config(keys), service: 'signin', sha256: Sha256 });
    const request = await signer.sign({ method: 'POST', protocol, hostname, path, headers: { host } });
    const response = await fetch(href, { method: 'POST', headers: request.headers });
    if (!response.ok) throw new Error(`signing in has failed: ${await response.text()}`);
    const session: Session = await response.json();
    return { ...session, account: session.arn.split(':')[4] ?? '' };
  }
}
