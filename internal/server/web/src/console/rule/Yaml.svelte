<script lang="ts">
  import { autocompletion, closeBrackets, type CompletionContext, completionKeymap, insertBracket } from '@codemirror/autocomplete'
  import { defaultKeymap, history, historyKeymap, indentWithTab } from '@codemirror/commands'
  import { yaml } from '@codemirror/lang-yaml'
  import { defaultHighlightStyle, HighlightStyle, indentOnInput, syntaxHighlighting } from '@codemirror/language'
  import { type Diagnostic, setDiagnostics } from '@codemirror/lint'
  import { EditorState, StateEffect, StateField } from '@codemirror/state'
  import { Decoration, type DecorationSet, EditorView, highlightActiveLine, keymap, lineNumbers, WidgetType } from '@codemirror/view'
  import { tags } from '@lezer/highlight'
  import { diffArrays } from 'diff'
  import { onMount } from 'svelte'
  import type { Draft, Finding } from './draft.svelte'

  /** The rule as it is written. It is the same text that the sentence shows. */
  let { draft, words }: { draft: Draft; words: [string, string][] } = $props()

  let host = $state<HTMLElement>()
  let view: EditorView | undefined

  /** Lines that are stored and no longer in the text. */
  class Gone extends WidgetType {
    readonly text: string
    constructor(text: string) {
      super()
      this.text = text
    }
    override eq(other: Gone) {
      return other.text === this.text
    }
    toDOM() {
      const line = document.createElement('div')
      line.className = 'gone'
      line.append(document.createElement('s'))
      line.firstElementChild!.textContent = this.text
      return line
    }
  }

  // Lines that are wrong, or not as they are stored.
  const marked = StateEffect.define<DecorationSet>()
  const marks = StateField.define<DecorationSet>({
    create: () => Decoration.none,
    update: (found, tr) => tr.effects.find((e) => e.is(marked))?.value ?? found.map(tr.changes),
    provide: (f) => EditorView.decorations.from(f),
  })

  const look = EditorView.theme({
    '&': { backgroundColor: 'transparent', color: 'var(--ink)', fontSize: '12px', maxHeight: '320px', minHeight: '100%' }, // as tall as a longer sentence beside it
    '&.cm-focused': { outline: '2px solid var(--ink)', outlineOffset: '-2px' },
    '.cm-scroller': { fontFamily: "'Geist Mono', ui-monospace, monospace", lineHeight: '20px', overflow: 'auto' },
    '.cm-gutters': { backgroundColor: 'transparent', color: 'var(--ink-3)', border: '0' },
    '.cm-content': { caretColor: 'var(--ink)', padding: '4px 0' },
    '.cm-cursor': { borderLeftColor: 'var(--ink)' },
    '.cm-activeLine': { backgroundColor: 'transparent' },
    '&.cm-focused .cm-selectionBackground, .cm-selectionBackground, ::selection': { backgroundColor: 'color-mix(in srgb, var(--draft) 25%, transparent) !important' },
    '.gone': { padding: '0 2px 0 6px', backgroundColor: 'var(--sunk)', color: 'var(--ink-2)', whiteSpace: 'pre-wrap' },
    '.changed': { backgroundColor: 'var(--draft-soft)' },
    '.error': { backgroundColor: 'var(--error-soft)' },
    '.warning': { backgroundColor: 'var(--attention-soft)' },
    '.cm-tooltip': { backgroundColor: 'var(--card)', color: 'var(--ink)', border: '1px solid var(--edge)', borderRadius: '6px', fontFamily: 'Geist, system-ui, sans-serif', fontSize: '13px' },
    '.cm-tooltip-autocomplete ul li[aria-selected]': { backgroundColor: 'var(--draft-soft)', color: 'var(--draft)' },
    '.cm-completionInfo': { maxWidth: '320px', padding: '8px 10px' },
    '.cm-diagnostic': { padding: '6px 10px' },
    '.cm-lintRange-error': { backgroundImage: 'none', textDecoration: 'underline wavy var(--error)' },
    '.cm-lintRange-warning': { backgroundImage: 'none', textDecoration: 'underline wavy var(--attention)' },
  })
  const colours = HighlightStyle.define([
    { tag: [tags.propertyName, tags.definition(tags.propertyName)], color: 'var(--ink)', fontWeight: '500' },
    { tag: [tags.string, tags.content, tags.number, tags.bool], color: 'var(--ink-2)' },
    { tag: tags.comment, color: 'var(--ink-3)', fontStyle: 'italic' },
  ])

  const complete = (context: CompletionContext) => {
    const word = context.matchBefore(/[\w]*/)
    const before = context.state.doc.lineAt(context.pos).text.slice(0, word ? word.from - context.state.doc.lineAt(context.pos).from : 0)
    if (!word || (word.from === word.to && !context.explicit) || !/^[\s-]*$|[{,]\s*$/.test(before)) return null
    return { from: word.from, options: words.map(([label, info]) => ({ label, info, apply: label + ': ' })) }
  }

  /** Types over what is selected. Chromium would do it with an inline style, which the page's policy refuses. */
  function replaceSelected(event: InputEvent, view: EditorView) {
    if (event.inputType !== 'insertText' || !event.data || event.isComposing || view.state.selection.main.empty) return false
    view.dispatch(insertBracket(view.state, event.data) ?? view.state.update(view.state.replaceSelection(event.data), { userEvent: 'input.type', scrollIntoView: true }))
    return true
  }

  onMount(() => {
    // In a root of its own, where it can bring styles that the page's policy refuses.
    const root = host!.attachShadow({ mode: 'open' })
    view = new EditorView({
      root,
      parent: root,
      state: EditorState.create({
        doc: draft.text,
        extensions: [
          lineNumbers(), EditorView.lineWrapping, history(), indentOnInput(), closeBrackets(), highlightActiveLine(), yaml(), marks, look,
          syntaxHighlighting(colours), syntaxHighlighting(defaultHighlightStyle, { fallback: true }), autocompletion({ override: [complete] }),
          keymap.of([...completionKeymap, ...defaultKeymap.filter((k) => k.key !== 'Mod-Enter'), ...historyKeymap, indentWithTab]),
          EditorView.contentAttributes.of({ 'aria-label': 'YAML', tabindex: '0' }),
          EditorView.domEventHandlers({ beforeinput: replaceSelected }),
          EditorView.updateListener.of((u) => {
            if (u.docChanged && u.state.doc.toString() !== draft.text) draft.edit(() => u.state.doc.toString())
          }),
        ],
      }),
    })
    return () => view?.destroy()
  })

  // What the sentence changed, as one small change: the cursor and undo stay.
  $effect(() => {
    const text = draft.text
    if (!view) return
    const now = view.state.doc.toString()
    if (now !== text) {
      let from = 0
      while (from < now.length && now[from] === text[from]) from++
      let back = 0
      while (back < now.length - from && back < text.length - from && now[now.length - 1 - back] === text[text.length - 1 - back]) back++
      view.dispatch({ changes: { from, to: now.length - back, insert: text.slice(from, text.length - back) }, effects: EditorView.scrollIntoView(from) })
    }
    const found = draft.checked?.findings ?? []
    const lines = new Map<number, string>()
    const { doc } = view.state
    const all = []
    if (draft.stored.version) {
      let n = 1
      for (const part of diffArrays(draft.stored.yaml.split('\n'), text.split('\n'))) {
        const said = part.value.join('\n')
        if (part.removed && said.trim()) all.push(Decoration.widget({ widget: new Gone(said), block: true, side: n > doc.lines ? 1 : -1 }).range(n > doc.lines ? doc.length : doc.line(n).from))
        if (part.removed) continue
        part.value.forEach((line, i) => part.added && line.trim() && lines.set(n + i, 'changed'))
        n += part.value.length
      }
    }
    for (const f of found) if (f.line && f.line <= doc.lines && f.severity !== 'note') lines.set(f.line, f.severity)
    all.push(...[...lines].map(([n, name]) => Decoration.line({ class: name }).range(doc.line(n).from)))
    view.dispatch({ effects: marked.of(Decoration.set(all, true)) }, setDiagnostics(view.state, found.flatMap((f) => shown(view!.state, f))))
  })

  function shown(state: EditorState, f: Finding): Diagnostic[] {
    if (!f.line || f.line > state.doc.lines || f.severity === 'note') return []
    const line = state.doc.line(f.line)
    const from = Math.min(line.to, line.from + [...line.text].slice(0, (f.column ?? 1) - 1).join('').length)
    const word = /^["']?[\w.-]+["']?/.exec(state.doc.sliceString(from, line.to))?.[0].length ?? 1
    return [{ from, to: Math.min(line.to, from + word), severity: f.severity, message: [f.message, f.remedy].filter(Boolean).join('. ') }]
  }
</script>

<div bind:this={host}></div>
