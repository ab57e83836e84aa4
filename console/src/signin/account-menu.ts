import type { TopNavigationProps } from '@cloudscape-design/components/top-navigation';
import type { Action } from '../parts/action';
import { type Session, setSession } from '../session';

/** Returns the menu that says who is signed in. */
export function accountMenu(session: Session, _open: (action: Action) => void): TopNavigationProps.Utility {
  return {
    type: 'menu-dropdown',
    iconName: 'user-profile',
    text: `${session.arn.split(/[:/]/).at(-1)} @ ${session.account}`,
    description: session.arn,
    items: [{ id: 'sign-out', text: 'Sign out' }],
    onItemClick: () => setSession(),
  };
}
