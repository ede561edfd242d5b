import type { Entity } from './entities'

/** Reports whether an entity gets copies of the events with a name. */
export const copies = (entity: Entity, name: string): boolean =>
  [entity.events ?? []].flat().some((e) => (e.endsWith('*') ? name.startsWith(e.slice(0, -1)) : name === e))
