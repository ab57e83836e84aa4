'':
  - {type: A, values: [192.0.2.1, 192.0.2.2]}
  - {type: MX, value: {preference: 10, exchange: mail.octo.test.}}
  - {type: CAA, value: {flags: 0, tag: issue, value: ca.test}}
'*': {type: AAAA, value: '2001:db8::1'}
0/25: {type: NS, value: ns.other.test.}
_dmarc: {type: TXT, value: 'v=DMARC1\; p=none'}
_sip._tcp: {type: SRV, value: {priority: 1, weight: 2, port: 5060, target: sip.octo.test.}}
www: {type: CNAME, value: octo.test.}
long:
  type: TXT
  value: >-
    This text has more than the 255 bytes that one string of a record can have, so that octoDNS must divide it.
    It sends the two parts as two quoted strings in one value, and expects to get the same value back from the
    server. Otherwise it would change the record at each run.
