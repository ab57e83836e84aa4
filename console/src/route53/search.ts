import { type HostedZone, ListHostedZonesCommand } from '@aws-sdk/client-route-53';
import { allPages } from '../aws/call';
import { route53 } from '../aws/route53';
import type { Search } from '../section';

export const idOf = (zone: HostedZone) => zone.Id?.split('/').at(-1) ?? '';
export const zoneURL = (zone: HostedZone) => `/route53/zones/${idOf(zone)}`;

export const listZones = (Marker?: string) =>
  route53(ListHostedZonesCommand, { Marker }).map((out) => ({ items: out.HostedZones ?? [], next: out.NextMarker }));

export const search: Search = (text) => ({
  'Hosted zones': allPages(listZones).map((all) =>
    all
      .filter((zone) => idOf(zone) === text || zone.Name?.includes(text.toLowerCase()))
      .slice(0, 25)
      .map((zone) => ({ id: idOf(zone), name: zone.Name, href: zoneURL(zone) })),
  ),
});
