import type { Section } from '../section';

export const iam: Section = { title: 'IAM', views: [] };
