import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { CreateBucketCommand, CreateMultipartUploadCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { expect, markup, test } from './fixtures';
import { binary, Server } from './server';

test('the operator follows a migration to its report @long', async ({ ui, server }) => {
  const source = await Server.start();
  const migrate = (...flags: string[]) =>
    spawn(binary, ['migrate', 's3', source.endpoint, '--data', server.data, ...flags], {
      env: { AWS_ACCESS_KEY_ID: source.root.accessKeyId, AWS_SECRET_ACCESS_KEY: source.root.secretAccessKey },
      stdio: 'ignore',
    });
  try {
    const [s3, Bucket] = [new S3Client(source.config()), 'moving'];
    await s3.send(new CreateBucketCommand({ Bucket }));
    await s3.send(new PutObjectCommand({ Bucket, Key: 'film', Body: Buffer.alloc(3 << 20) }));
    await s3.send(new CreateMultipartUploadCommand({ Bucket, Key: markup }));
    const slow = migrate('--rate', '10KiB');
    await ui.open('/operator/migrations');
    await ui.page.getByRole('link', { name: source.endpoint }).click();
    const main = ui.page.getByRole('main');
    await expect(main).toContainText(/About \d+ (minutes|hour).* left/, { timeout: 30_000 });
    await ui.inspect('operator-migration');
    slow.kill('SIGINT');
    await expect(main).toContainText('The same command resumes');
    expect(await once(migrate(), 'exit')).toEqual([6, null]);
    await expect(main).toContainText(/Versions verified by checksum\s*1/);
    await expect(ui.row('is not completed')).toContainText(markup);
  } finally {
    await source.remove();
  }
});
