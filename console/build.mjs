// Bundles the console into dist/app, which the Go package embeds: index.html, and compressed files with hashed names.
// With a file name as its argument, it also writes the list of the bundled npm packages there.

import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';

const out = 'dist/app';
const { outputFiles, metafile } = await build({
  entryPoints: ['src/main.tsx', 'src/style.css', 'src/icon.svg'],
  outdir: `${out}/assets`,
  entryNames: '[name]-[hash]',
  loader: { '.svg': 'copy' },
  // The names of the tokens' variables end with a hash, which differs between releases of the two packages. With a name
  // that the components do not define, a color would stay light in dark mode.
  alias: {
    '@cloudscape-design/design-tokens':
      './node_modules/@cloudscape-design/components/internal/generated/styles/tokens.js',
  },
  bundle: true,
  splitting: true,
  minify: true,
  format: 'esm',
  target: 'es2022',
  legalComments: 'none', // the packages' licenses are in the distribution's list of licenses
  metafile: true,
  write: false,
});

rmSync(out, { recursive: true, force: true });
mkdirSync(`${out}/assets`, { recursive: true });
const write = (name, content) => writeFileSync(`${out}/assets/${name}.gz`, gzipSync(content));

// Moves the fonts out of a style sheet, so that a browser loads only those that a page uses.
function extractFonts(css) {
  return css.replace(/url\("?data:[^,]*woff2[^,]*base64,([^")]+)"?\)/g, (_, data) => {
    const name = `font-${createHash('sha256').update(data).digest('hex').slice(0, 8)}.woff2`;
    write(name, Buffer.from(data, 'base64'));
    return `url(${name})`;
  });
}

const outputs = Object.entries(metafile.outputs);
const outputOf = (source) => outputs.find(([, o]) => o.entryPoint === source || source in o.inputs);
const [main, { cssBundle, imports }] = outputOf('src/main.tsx');
const sheets = [cssBundle, outputOf('src/style.css')[0]].map((path) => basename(path));
for (const file of outputFiles) {
  const name = basename(file.path);
  // The style sheet of the entry point has the styles of all pages.
  if (!name.endsWith('.css')) write(name, file.contents);
  else if (sheets.includes(name)) write(name, extractFonts(file.text));
}

const link = (rel, path) => `<link rel="${rel}" href="/assets/${basename(path)}">`;
writeFileSync(
  `${out}/index.html`,
  `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta name="settings" content="{settings}">
<title>Aureole</title>
${link('icon', outputOf('src/icon.svg')[0])}
${sheets.map((sheet) => link('stylesheet', sheet)).join('\n')}
${imports.flatMap((i) => (i.kind === 'import-statement' ? link('modulepreload', i.path) : [])).join('\n')}
<script type="module" src="/assets/${basename(main)}"></script>
<noscript>The console needs JavaScript.</noscript>
<div id="root"></div>
`,
);

if (process.argv[2]) {
  const bundled = outputs.flatMap(([, o]) => Object.keys(o.inputs));
  const dirs = new Set(bundled.flatMap((path) => path.match(/^.*node_modules\/(@[^/]+\/)?[^/]+/)?.[0] ?? []));
  const packages = [...dirs].sort().map((dir) => {
    const { name, version, license } = JSON.parse(readFileSync(`${dir}/package.json`, 'utf8'));
    return { name, version, license, dir };
  });
  writeFileSync(process.argv[2], JSON.stringify(packages));
}
