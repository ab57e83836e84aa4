// The terminal of the serial console. Only this module imports xterm.js, and it is loaded at the first connection.

import { FitAddon } from '@xterm/addon-fit';
import { Terminal } from '@xterm/xterm';
import '@xterm/xterm/css/xterm.css';

/** The most bytes of output that wait to be shown. Further output is dropped. */
const maxWaiting = 4 << 20;

/** The largest message that the server accepts. */
const maxMessage = 64 << 10;

/** Shows a terminal in an element, beginning with some plain text. */
export function openTerminal(element: HTMLElement, text: string, onResize: (rows: number, columns: number) => void) {
  const terminal = new Terminal({
    fontFamily: 'ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace',
    fontSize: 14,
    minimumContrastRatio: 4.5,
    screenReaderMode: true,
    scrollback: 5000,
  });
  // The guest is not trusted. It gets no links (OSC 8), and no counts that would keep the browser busy for minutes.
  terminal.parser.registerOscHandler(8, () => true);
  for (const final of 'bILMSTZ') terminal.parser.registerCsiHandler({ final }, ([count]) => Number(count) > 1000);
  // The guest gets Tab, so Shift+Tab is the keyboard's way out.
  terminal.attachCustomKeyEventHandler((event) => !(event.key === 'Tab' && event.shiftKey));

  const fit = new FitAddon();
  terminal.loadAddon(fit);
  terminal.open(element);
  const resize = () => {
    fit.fit();
    onResize(terminal.rows, terminal.cols);
  };
  resize();
  const observer = new ResizeObserver(resize);
  observer.observe(element);
  terminal.write(text.replaceAll('\n', '\r\n'));

  let socket: WebSocket | undefined;
  let waiting = 0;
  terminal.onData((typed) => {
    const data = new TextEncoder().encode(typed);
    for (let at = 0; at < data.length && socket?.readyState === WebSocket.OPEN; at += maxMessage) {
      socket.send(data.subarray(at, at + maxMessage));
    }
  });
  return {
    /** Connects the terminal to a socket, instead of the previous one. */
    attach(next: WebSocket) {
      socket = next;
      socket.binaryType = 'arraybuffer';
      socket.addEventListener('open', () => terminal.focus());
      socket.addEventListener('message', ({ data }: MessageEvent<ArrayBuffer>) => {
        if (waiting > maxWaiting) return;
        waiting += data.byteLength;
        terminal.write(new Uint8Array(data), () => {
          waiting -= data.byteLength;
        });
      });
    },
    dispose() {
      observer.disconnect();
      terminal.dispose();
    },
  };
}
