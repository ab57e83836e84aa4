import '@cloudscape-design/global-styles/index.css';
import { createRoot } from 'react-dom/client';
import { SWRConfig } from 'swr';
import { usePathname } from 'wouter/use-browser-location';
import { Frame } from './frame';
import { ErrorBoundary } from './parts/lazy';
import { navigate } from './parts/url';
import { useSession } from './session';
import { preloadSignIn, signInPage } from './signin';
import { followTheme } from './theme';

// A new value would render every component that makes a call again.
const cacheConfig = { provider: () => new Map() };

function App() {
  const session = useSession();
  const Page = signInPage(usePathname(), session);
  if (Page || !session) return Page && <Page />;
  // Each session has a cache of its own.
  return (
    <SWRConfig key={session.accessKeyId} value={cacheConfig}>
      <Frame session={session} />
    </SWRConfig>
  );
}

// Every link within the console is followed without loading the page again.
document.addEventListener('click', (event) => {
  const link = event.composedPath().find((e): e is Element => e instanceof Element && e.matches('a[href^="/"]'));
  const modified = event.button !== 0 || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
  if (!link || modified || event.defaultPrevented || link.hasAttribute('target')) return;
  event.preventDefault();
  navigate(link.getAttribute('href') ?? '/');
  scrollTo(0, 0);
});

followTheme();
void preloadSignIn();
createRoot(document.getElementById('root') as HTMLElement).render(
  <ErrorBoundary>
    <App />
  </ErrorBoundary>,
);
