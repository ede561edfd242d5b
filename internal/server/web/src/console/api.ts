// Types of the HTTP API. `npm run types` generates openapi.d.ts from docs/openapi.yaml.

import type { components, paths } from './openapi'

export type Schemas = components['schemas']

type Json<T> = T extends { content: { 'application/json': infer Body } } ? Body : never
type Post<Name extends QueryName> = paths[`/v1/${Name}`]['post']
type NameOf<Path extends keyof paths> = Path extends `/v1/${infer Name}`
  ? paths[Path] extends { post: object }
    ? Name
    : never
  : never

/** The last part of the path of a `POST /v1/NAME` operation. */
export type QueryName = NameOf<keyof paths>
export type QueryRequest<Name extends QueryName> = Post<Name> extends { requestBody?: infer B } ? Json<B> : never
export type QueryResponse<Name extends QueryName> = Post<Name> extends { responses: { 200: infer R } } ? Json<R> : never
