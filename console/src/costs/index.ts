import { lazy } from '../parts/lazy';
import type { Section } from '../section';

export const costs: Section = {
  title: 'Billing',
  views: [
    {
      path: '/billing/costs',
      label: 'Costs',
      needs: 'ce:GetCostAndUsage',
      page: lazy(() => import('./costs'), 'Costs'),
    },
    {
      path: '/billing/accounts',
      label: 'Costs by account',
      needs: 'aureole:GetMonthlyUsage',
      page: lazy(() => import('./accounts'), 'AccountCosts'),
    },
    {
      path: '/billing/prices',
      label: 'Prices',
      needs: 'aureole:GetPrices',
      page: lazy(() => import('./price-lists'), 'PriceLists'),
    },
  ],
};
