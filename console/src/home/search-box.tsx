import Input from '@cloudscape-design/components/input';
import { useEffect, useRef, useState } from 'react';
import { navigate, url } from '../parts/url';

/** The search box of the bar at the top. Alt+S leads there, as in AWS's console. */
export function SearchBox() {
  const [text, setText] = useState('');
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const focus = (event: KeyboardEvent) => {
      if (!event.altKey || event.ctrlKey || event.code !== 'KeyS') return;
      event.preventDefault();
      input.current?.select();
      input.current?.focus();
    };
    addEventListener('keydown', focus);
    return () => removeEventListener('keydown', focus);
  }, []);
  return (
    <Input
      ref={input}
      type="search"
      ariaLabel="Search"
      clearAriaLabel="Clear the search"
      placeholder="Search by ID, name or tag (Alt+S)"
      value={text}
      onChange={({ detail }) => setText(detail.value)}
      onKeyDown={({ detail }) => detail.key === 'Enter' && navigate(url('/search', { for: text.trim() }))}
    />
  );
}
