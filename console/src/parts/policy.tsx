import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import FormField from '@cloudscape-design/components/form-field';
import Link from '@cloudscape-design/components/link';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import Textarea from '@cloudscape-design/components/textarea';
import { colorTextBodySecondary, colorTextStatusError } from '@cloudscape-design/design-tokens';
import { useMemo, useRef } from 'react';
import type { FieldProps } from './fields';
import { Code } from './format';
import { indentJSON, position } from './json';
import { checkPolicy, type PolicyKind } from './policy-grammar';

/** The height of a line in pixels, as in style.css. */
const lineHeight = 20;
const maxFindings = 8;

/** Edits a policy as JSON, and checks it while the user types. The server has the last word, so nothing is blocked. */
export function PolicyField({ value, onChange, kind, ...field }: FieldProps<string> & { kind: PolicyKind }) {
  const [editor, gutter] = [useRef<HTMLDivElement>(null), useRef<HTMLPreElement>(null)];
  const findings = useMemo(
    () => checkPolicy(value, kind).map((finding) => ({ ...finding, ...position(value, finding.at) })),
    [value, kind],
  );
  const errors = findings.filter((finding) => finding.severity === 'error');
  const numbers = value.split('\n').map((_, i) => i + 1);

  function goTo({ at, line }: { at: number; line: number }) {
    const textarea = editor.current?.querySelector('textarea');
    textarea?.focus();
    textarea?.setSelectionRange(at, at + 1);
    textarea?.scrollTo({ top: (line - 4) * lineHeight });
  }

  return (
    <div>
      <FormField {...field} stretch>
        <div
          ref={editor}
          className="editor"
          onScrollCapture={({ target }) => {
            if (target instanceof HTMLTextAreaElement) gutter.current?.scrollTo({ top: target.scrollTop });
          }}
        >
          <pre ref={gutter} aria-hidden style={{ color: colorTextBodySecondary }}>
            {numbers.map((n) => (
              <div
                key={n}
                style={errors.some((e) => e.line === n) ? { color: colorTextStatusError, fontWeight: 700 } : {}}
              >
                {n}
              </div>
            ))}
          </pre>
          <Textarea
            value={value}
            rows={Math.min(18, Math.max(10, numbers.length + 1))}
            spellcheck={false}
            autoComplete={false}
            disableBrowserAutocorrect
            nativeTextareaAttributes={{ style: { font: `13px/${lineHeight}px monospace`, whiteSpace: 'pre' } }}
            onChange={({ detail }) => onChange(detail.value)}
          />
        </div>
      </FormField>
      <div style={{ display: 'flex', alignItems: 'baseline', gap: 8, marginTop: 4 }}>
        <div role="log" aria-label="Findings" style={{ flex: 1, minWidth: 0, overflowWrap: 'anywhere' }}>
          {findings.length === 0 && <StatusIndicator>No errors found</StatusIndicator>}
          {findings.slice(0, maxFindings).map((finding) => (
            <div key={`${finding.at} ${finding.message}`}>
              <StatusIndicator type={finding.severity} iconAriaLabel={finding.severity} />
              <Link variant="primary" onFollow={() => goTo(finding)}>
                Line {finding.line}, column {finding.column}
              </Link>
              : {finding.message}
            </div>
          ))}
          {findings.length > maxFindings && <Box variant="small">and {findings.length - maxFindings} more</Box>}
        </div>
        <Button variant="inline-link" formAction="none" onClick={() => onChange(indentJSON(value))}>
          Indent
        </Button>
      </div>
    </div>
  );
}

/** Returns a policy as indented JSON. It also takes the URL-encoded form in which IAM returns policies. */
export function policyText(document: string) {
  return indentJSON(/^(%20|%0A|%0D|%09)*%7B/i.test(document) ? decodeURIComponent(document) : document);
}

/** Shows a policy, with a button that copies it. */
export function PolicyDocument({ document }: { document: string | undefined }) {
  return <Code name="policy" text={policyText(document ?? '')} />;
}
