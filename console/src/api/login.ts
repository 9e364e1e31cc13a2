// The ways to a token, and the way to end it.
import { base64url, codeOf, json, loginProblem, messageOf, request, token, withQuery } from "./client";
import type { Grant } from "./wire";

/** Trades the code of a one-time link for a token. The code leaves the address bar first. */
export async function redeemLink() {
  const fragment = new URLSearchParams(location.hash.slice(1));
  const code = fragment.get("code");
  if (!code && !fragment.has("error")) return;
  const verifier = sessionStorage.getItem("verifier") ?? undefined;
  history.replaceState(null, "", sessionStorage.getItem("view") ?? location.href.split("#")[0]);
  for (const key of ["verifier", "view"]) sessionStorage.removeItem(key);
  loginProblem.value = (verifier && fragment.get("error")) || ""; // a stranger's link must not put words on the page
  try {
    if (code) token.value = (await json<Grant>("/login/redeem", { body: { code, verifier } })).token;
  } catch (error) {
    loginProblem.value = messageOf(error);
  }
}

/** Goes to the OIDC issuer. Only this tab knows the verifier, so only this tab can finish the login. */
export async function startOIDC() {
  const encode = (data: Uint8Array) => base64url(String.fromCharCode(...data));
  const verifier = encode(crypto.getRandomValues(new Uint8Array(32)));
  sessionStorage.setItem("verifier", verifier);
  sessionStorage.setItem("view", location.href);
  const hash = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier));
  location.assign(withQuery("/login/oidc", { challenge: encode(new Uint8Array(hash)) }));
}

export async function logOut() {
  sessionStorage.clear();
  loginProblem.value = await request("/login/logout", { method: "POST", signal: AbortSignal.timeout(5000) }).then(
    () => "",
    (error) =>
      codeOf(error) === 401
        ? ""
        : `You are logged out in this browser, but the session may still be valid on the server. ${messageOf(error)}`,
  );
  token.value = "";
}
