import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import Container from '@cloudscape-design/components/container';
import Header from '@cloudscape-design/components/header';
import { colorBackgroundLayoutMain } from '@cloudscape-design/design-tokens';
import { type ReactNode, useState } from 'react';
import { Failure } from '../parts/failure';
import { Stack, useTitle } from '../parts/page';
import { settings } from '../settings';
import { Warnings } from './warnings';

/** A page outside the frame. */
export function Card({ title, children }: { title: string; children: ReactNode }) {
  useTitle(title);
  const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]')?.href;
  return (
    <main className="card" style={{ background: colorBackgroundLayoutMain }}>
      <Stack>
        <div style={{ display: 'flex', gap: 12, alignItems: 'center', justifyContent: 'center' }}>
          <img src={icon} alt="" width={36} height={36} />
          <Box fontSize="heading-xl" fontWeight="bold">
            Aureole
          </Box>
        </div>
        <Warnings />
        <Container header={<Header variant="h1">{title}</Header>}>
          <Stack>{children}</Stack>
        </Container>
        <Box variant="small" textAlign="center" display="block">
          {settings.region} at {settings.endpoint}
        </Box>
      </Stack>
    </main>
  );
}

interface SubmitProps {
  label: string;
  submit: () => Promise<unknown>;
  disabled?: boolean;
  children?: ReactNode;
}

/** A form with one button, which shows why it has failed. */
export function SubmitForm({ label, submit, disabled, children }: SubmitProps) {
  const [state, setState] = useState<{ busy?: boolean; error?: Error }>({});
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        if (state.busy || disabled) return;
        setState({ busy: true });
        submit().then(
          () => setState({}),
          (error) => setState({ error }),
        );
      }}
    >
      <Stack>
        {children}
        {state.error && <Failure error={state.error} />}
        <Button variant="primary" fullWidth loading={state.busy} disabled={disabled}>
          {label}
        </Button>
      </Stack>
    </form>
  );
}
