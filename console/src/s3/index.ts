import type { Section } from '../section';

export const s3: Section = { title: 'S3', views: [] };
