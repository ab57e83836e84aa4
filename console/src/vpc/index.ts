import type { Section } from '../section';

export const vpc: Section = { title: 'VPC', views: [] };
