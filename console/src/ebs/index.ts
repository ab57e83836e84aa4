import type { Section } from '../section';

export const ebs: Section = { title: 'Volumes and images', views: [] };
