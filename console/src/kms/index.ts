import type { Section } from '../section';

export const kms: Section = { title: 'KMS', views: [] };
