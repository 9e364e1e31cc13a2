import { json, loginProblem, token } from "../api/client";
import { startOIDC } from "../api/login";
import { useQuery } from "../api/query";
import type { LoginOptions } from "../api/wire";
import { Command } from "../parts/Command";
import { Alert, Loaded } from "../parts/States";

export function Login() {
  const options = useQuery("options", (signal) => json<LoginOptions>("/login/options", { signal }));
  return (
    <main class="login card stack">
      <img src="/assets/icon.svg" alt="" width="40" height="40" />
      <h1>Log in to Holt</h1>
      {loginProblem.value && <Alert>{loginProblem.value}</Alert>}
      <Loaded query={options}>
        {({ oidc, relay }) => (
          <>
            {oidc && (
              <button type="button" class="primary" onClick={startOIDC}>
                Log in with single sign-on
              </button>
            )}
            <p>
              {relay
                ? "To get a new login link, press Enter in the terminal that is running this command."
                : "Run this command to get a one-time login link with the same permissions as your kubeconfig."}
            </p>
            <Command line={relay ? "holt console" : "holt console --link"} />
            {!relay && <TokenForm />}
          </>
        )}
      </Loaded>
    </main>
  );
}

function TokenForm() {
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const text = String(new FormData(event.target as HTMLFormElement).get("token")).replace(/^\s*Bearer |\s/g, "");
    if (/^[!-~]+$/.test(text)) token.value = text;
    else loginProblem.value = "A token can contain only ASCII characters. Try copying it again.";
  };
  return (
    <details>
      <summary>Use a token</summary>
      <form class="row" onSubmit={submit}>
        <input name="token" type="password" class="grow" aria-label="Token" autocomplete="off" required />
        <button type="submit">Log in</button>
      </form>
    </details>
  );
}
