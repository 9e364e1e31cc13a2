import { render } from "preact";
import { token } from "./api/client";
import { redeemLink } from "./api/login";
import { Frame } from "./frame/Frame";
import { Login } from "./frame/Login";
import { followLinks } from "./frame/route";

const Console = () => (token.value ? <Frame key={token.value} /> : <Login />);

await redeemLink();
addEventListener("hashchange", redeemLink);
followLinks();
render(<Console />, document.getElementById("console") ?? document.body);
