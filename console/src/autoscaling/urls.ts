export const groupURL = (name = '') => `/autoscaling/groups/${encodeURIComponent(name)}`;

export const configurationURL = (name = '') => `/autoscaling/configurations/${encodeURIComponent(name)}`;
