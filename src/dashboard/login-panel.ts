/** Asks for an API token if the node requires one. */

import { token } from './api.js'
import { html } from './dom.js'

export function loginPanel(refused: string | undefined, hasUnsavedText: boolean, done: () => void): Node {
  const wasShown = token.value !== undefined
  const submit = (event: SubmitEvent) => {
    event.preventDefault()
    const input = (event.target as HTMLFormElement).elements.namedItem('token') as HTMLInputElement
    const text = input.value.trim()
    if (text === '') return input.focus()
    // A browser would not send other letters, and its error looks like that of a node that is down.
    const [odd] = /[^!-~]/u.exec(text) ?? []
    if (odd !== undefined) {
      input.setCustomValidity(`No token has ${JSON.stringify(odd)} in it. Copy the token again.`)
      return void input.reportValidity()
    }
    token.value = text
    input.value = ''
    done()
  }
  return html(
    'form',
    { class: 'login', onsubmit: submit },
    html('h1', {}, 'Sign in'),
    html(
      'p',
      {},
      'This node requires an API token. One with the scope ',
      html('code', {}, 'status'),
      ' shows the cluster, ',
      html('code', {}, 'admin'),
      ' changes it.',
    ),
    hasUnsavedText && html('p', { class: 'notice' }, 'What you have typed is kept. Sign in to write it.'),
    html('label', { for: 'token' }, 'API token'),
    html(
      'div',
      { class: 'row' },
      html('input', {
        id: 'token',
        name: 'token',
        type: 'password',
        autocomplete: 'off',
        placeholder: 'rotunda_…',
        spellcheck: 'false',
        required: true,
        oninput: ({ target }: Event) => (target as HTMLInputElement).setCustomValidity(''),
        'aria-describedby': 'token-note',
      }),
      html('button', { class: 'main' }, 'Show the cluster'),
    ),
    html(
      'p',
      { id: 'token-note', class: wasShown ? 'refused' : 'note', role: wasShown ? 'alert' : undefined },
      wasShown
        ? `This token cannot open the dashboard. ${refused ?? ''}`
        : 'Leaving this page ends the session, but the tab may still store the token. Sign out first to be sure.',
    ),
  )
}
