import type { Section } from '../section';

export const operator: Section = { title: 'Operator', views: [] };
