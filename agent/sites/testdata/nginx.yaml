# Each entry is one host. Holt serves it from an Ingress, and nginx from the configuration that ingress-nginx's template
# stands for. TestAnswersEqualThoseOfNginx sends the requests to both, and compares status, headers, and what the pod got.
#
#   paths, annotations   of the Ingress; the default is "Prefix / app", and "host " is a rule without paths
#   otherPaths           of a second Ingress, which has the otherAnnotations
#   location             nginx's directives for the path /
#   server               nginx's locations, if there are several. SNIPPET is the configuration-snippet.
#   http                 nginx's directives outside the server
#   requests             STATUS [METHOD] TARGET | HEADER | chunked BYTES

- name: requests pass unchanged
  requests:
  - 200 /a%2Fb//c?d=%20&e
  - "200 / | Pragma: no-cache"
  - 200 POST / | chunked 9
  - 200 POST / | chunked 300000
  - "200 POST / | Content-Length: 0"
  - 404 /?status=404&header=A:b&header=A:c
  - 302 /?status=302&header=Location:http://app/x
- name: a limit of the body
  annotations: {proxy-body-size: 1k}
  location: client_max_body_size 1k;
  requests: [200 POST / | chunked 1024, 413 POST / | chunked 1025]
- name: the types of paths
  paths: [Prefix /a app, Exact /a/b other, ImplementationSpecific /c other]
  server: |
    location = /a { HEADERS proxy_pass http://app; }
    location /a/ { HEADERS proxy_pass http://app; }
    location = /a/b { HEADERS proxy_pass http://other; }
    location /c { HEADERS proxy_pass http://other; }
    location / { return 404; }
  requests: [200 /a, 200 /a/, 404 /ab, 200 /a/b, 200 /a/b/, 200 /a/%62, 200 /cd, 404 /A]
- name: paths that end with a slash
  paths: [ImplementationSpecific /shop/ app, ImplementationSpecific /both/ app, ImplementationSpecific /exact/ app]
  otherPaths: [Prefix / other, ImplementationSpecific /both other, Exact /exact other]
  server: |
    location /shop/ { HEADERS proxy_pass http://app; }
    location /both/ { HEADERS proxy_pass http://app; }
    location /exact/ { HEADERS proxy_pass http://app; }
    location /both { HEADERS proxy_pass http://other; }
    location = /exact { HEADERS proxy_pass http://other; }
    location / { HEADERS proxy_pass http://other; }
  requests: [301 /shop, "301 /shop?q=1", 200 /shop/, 200 /shopping, 200 /both, 200 /exact]
- name: a final slash beside a regular expression
  paths: ["ImplementationSpecific /api/(.*) app"]
  annotations: {use-regex: "true"}
  otherPaths: [ImplementationSpecific /shop/ other]
  server: |
    location ~* "^/api/(.*)" { HEADERS proxy_pass http://app; }
    location ~* "^/shop/" { HEADERS proxy_pass http://other; }
    location ~* "^/" { return 404; }
  requests: [404 /shop, 200 /shop/]

- name: permanent-redirect on a rule without paths
  paths: ["host "]
  otherPaths: [ImplementationSpecific /kept other]
  annotations: {permanent-redirect: "https://new.test$request_uri"}
  server: |
    location / { return 301 https://new.test$request_uri; }
    location /kept { HEADERS proxy_pass http://other; }
  requests: [301 /, "301 /a?b", 200 /kept]
- name: rewrite-target on a rule without paths
  paths: ["host "]
  annotations: {rewrite-target: "https://new.test/"}
  location: rewrite "(?i)/" https://new.test/ break;
  requests: ["302 /a?b"]
- name: a snippet on a rule without paths
  paths: ["host "]
  annotations: {configuration-snippet: "if ($uri = /old) { return 308 https://new.test/; }"}
  server: location / { SNIPPET return 404; }
  requests: [308 /old, 404 /]

- name: rewrite-target with groups
  paths: ["ImplementationSpecific /app(/|$)(.*) app"]
  annotations: {rewrite-target: /$2}
  server: |
    location ~* "^/app(/|$)(.*)" { HEADERS rewrite "(?i)/app(/|$)(.*)" /$2 break; proxy_pass http://app; }
    location / { return 404; }
  requests: [200 /app, "200 /APP/x?q=1", 200 /app/a%20b, 200 /app/a%3Fb, 404 /apple]
- name: rewrite-target with a named group and variables
  paths: ["ImplementationSpecific /app/(?<rest>.*) app"]
  annotations: {rewrite-target: "/$host/${rest}x?from=$arg_a", x-forwarded-prefix: /app/$1}
  server: |
    location ~* "^/app/(?<rest>.*)" {
      HEADERS rewrite "(?i)/app/(?<rest>.*)" /$host/${rest}x?from=$arg_a break;
      proxy_set_header X-Forwarded-Prefix "/app/$1"; proxy_pass http://app;
    }
  requests: [200 /app/page, "200 /app/page?a=1&b=2"]
- name: rewrite-target with $uri, without the query
  annotations: {rewrite-target: "/v2$uri?"}
  location: rewrite "(?i)/" /v2$uri? break;
  requests: [200 /, "200 /a/b?q"]
- name: rewrite-target with a URL
  paths: ["ImplementationSpecific /(.*) app"]
  annotations: {rewrite-target: "https://new.test/$1"}
  server: location ~* "^/(.*)" { rewrite "(?i)/(.*)" https://new.test/$1 break; }
  requests: [302 /, "302 /a/b?q=1"]
- name: a lookahead
  paths: ["ImplementationSpecific /((?!(api|x)/|a[)]).*) app"]
  otherPaths: [ImplementationSpecific /api other]
  annotations: {rewrite-target: /site/$1$2}
  server: |
    location ~* "^/((?!(api|x)/|a[)]).*)" { HEADERS rewrite "(?i)/((?!(api|x)/|a[)]).*)" /site/$1$2 break; proxy_pass http://app; }
    location ~* "^/api" { HEADERS proxy_pass http://other; }
    location / { return 404; }
  requests: [200 /, 200 /apis, 200 /api/x, 404 /X/y, 404 /a)]
- name: permanent-redirect with a group
  paths: ["ImplementationSpecific /old/(.*) app"]
  annotations: {use-regex: "true", permanent-redirect: "https://new.test/$1$is_args$args"}
  server: location ~* "^/old/(.*)" { return 301 https://new.test/$1$is_args$args; }
  requests: [301 /old/page, "301 /old/a%20b?q=1"]
- name: app-root
  annotations: {app-root: /home}
  location: if ($uri = /) { return 302 $scheme://$http_host/home; }
  requests: [302 /, "302 /?q", 200 /home]

- name: proxy-redirect
  annotations: {proxy-redirect-from: "http://inner:8080/", proxy-redirect-to: "https://$host/app/"}
  location: proxy_redirect http://inner:8080/ https://$host/app/;
  requests:
  - 302 /?status=302&header=Location:http://inner:8080/x
  - 302 /?status=302&header=Location:http://outer/http://inner:8080/
  - 201 /?status=201&header=Location:http://inner:8080/
  - 200 /?header=Refresh:5%3Burl=http://inner:8080/x
- name: proxy-cookie
  annotations: {proxy-cookie-path: /in/ /out/, proxy-cookie-domain: .inner $host}
  location: proxy_cookie_path /in/ /out/; proxy_cookie_domain .inner $host;
  requests:
  - 200 /?header=Set-Cookie:a=1%3B+Path=/in/x%3B+Secure&header=Set-Cookie:b=2%3B+path=/other/in/
  - 200 /?header=Set-Cookie:path=/in/%3B+Domain=INNER&header=Set-Cookie:b=2%3B+domain=.inner&header=Set-Cookie:c=3%3B+domain=x.inner
- name: flags through proxy-cookie-path
  annotations: {proxy-cookie-path: '/ "/; Secure"'}
  location: proxy_cookie_path / "/; Secure";
  requests: ["200 /?header=Set-Cookie:a=1%3B+Path=/"]

- name: headers of answers
  annotations:
    configuration-snippet: |
      more_set_headers "X-Frame-Options: DENY" 'X-Asked: $request_method $http_x_mine';  # a comment
      more_set_headers -s '404 500' "X-Failed: yes";
      more_set_headers "X-Gone:";
      more_clear_headers X-Powered-By "X-Debug-*";
      proxy_hide_header X-Own;
      add_header X-Own new;
      add_header X-Twice "a \"b\"";
      add_header X-Always 1 always;
      add_header X-Empty $cookie_mine;
      expires 2h;
  requests:
  - "200 / | X-Mine: a b | Cookie: a=1; mine=2"
  - 200 /?header=X-Frame-Options:no&header=X-Gone:1&header=X-Powered-By:x&header=X-Debug-A:1&header=X-Debugger:1
  - 200 /?header=X-Own:old&header=X-Twice:old&header=Cache-Control:private
  - 404 /?status=404
  - 302 /?status=302
- name: headers of requests
  annotations:
    configuration-snippet: |
      proxy_http_version 1.1;
      proxy_set_header Upgrade $http_upgrade;
      proxy_set_header X-Set "$scheme://$host$request_uri";
      proxy_set_header X-Client $remote_addr;
      proxy_set_header X-Gone "";
      proxy_set_header X-Copy $http_x_mine;
      more_set_input_headers "X-Input: 1";
      more_clear_input_headers X-Cleared;
  requests:
  - 200 /a?b
  - "200 / | X-Set: mine | X-Gone: 1 | X-Mine: 2 | X-Input: 3 | X-Cleared: 4"
  - "200 / | X-Copy: forged"
- name: conditions
  annotations:
    configuration-snippet: |
      add_header X-Outer 1;
      more_set_headers "X-More: outer" "X-Kept: 1";
      if ($request_uri ~* \.(js|css)$) { expires 30d; add_header X-Kind $1; more_set_headers "X-More: inner"; }
      if ($arg_last) { add_header X-Last 1; }
      if ($request_method = 'OPTIONS') { add_header Allow GET; return 204; }
      if ($http_user_agent ~ "Bot") { return 403; }
      if ($http_x_key != "") { return 200 "a key"; }
      if ($uri !~ ^/[a-z.]*$) { return 444; }
  requests:
  - 200 /
  - 200 /a.js
  - 200 /?last=1&a.CSS
  - 200 /?last=0
  - 204 OPTIONS /
  - "403 / | User-Agent: a Bot"
  - "200 / | User-Agent: a bot"
  - "200 / | X-Key: 1"
  - 200 /%61
  - none /1
- name: redirects of a snippet
  annotations:
    configuration-snippet: |
      rewrite ^(/board)$ $1/ redirect;
      rewrite ^/old/(?<page>.*) /new/$page?from=old permanent;
      rewrite ^/away https://new.test$request_uri?;
      if ($arg_to) { return 308 https://new.test$uri; }
  requests: [302 /board, "302 /board?q=1", 200 /board/, "301 /old/a?q=1", "302 /away?q=1", "308 /x?to=1"]
- name: a fixed answer comes before the login
  annotations:
    auth-type: basic
    auth-secret: users
    whitelist-source-range: 10.0.0.0/8
    configuration-snippet: |
      default_type application/json;
      if ($uri = /health) { return 200 '{"host": "$host"}\n'; }
  location: allow 10.0.0.0/8; deny all; auth_basic x; auth_basic_user_file users;
  requests: [200 /health, 403 /]
- name: a server-snippet
  paths: [Prefix / app, Exact /open.env app]
  otherPaths: [Prefix /b other, Prefix /private/public other]
  annotations:
    configuration-snippet: add_header X-Level location;
    server-snippet: |
      more_set_headers "X-Server: 1";
      add_header X-Level server;
      if ($http_x_block) { return 429; }
      location /private { deny all; }
      location ~* \.(env|git)$ { deny all; return 404; }
      location = /robots.txt { return 200 "User-agent: *\nDisallow: /\n"; }
      location =/moved { add_header X-Level moved; return 301 /b; }
  server: |
    location / { HEADERS SNIPPET proxy_pass http://app; }
    location = /open.env { HEADERS SNIPPET proxy_pass http://app; }
    location /b/ { HEADERS proxy_pass http://other; }
    location /private/public/ { HEADERS proxy_pass http://other; }
  requests:
  - 200 /
  - 200 /b/
  - "429 /b/ | X-Block: 1"
  - "429 /private | X-Block: 1"
  - 403 /privately
  - 403 //%70rivate/x
  - 403 /b/../private
  - 200 /private/public/
  - 404 /b/x.ENV
  - 200 /open.env
  - 200 /robots.txt
  - 301 /moved
- name: a location that beats regular expressions
  paths: ["ImplementationSpecific /api(/|$)(.*) app"]
  annotations:
    use-regex: "true"
    server-snippet: |
      location ^~ /api/own { deny all; }
      rewrite ^/$ /api permanent;
  server: location ~* "^/api(/|$)(.*)" { HEADERS proxy_pass http://app; }
  requests: [200 /api/x, 403 /api/own, 301 /]

- name: a password
  paths: [Prefix / app, ImplementationSpecific /.well-known/acme-challenge/t other]
  annotations: {auth-type: basic, auth-secret: users, auth-realm: Staff, configuration-snippet: "proxy_set_header X-User $remote_user;"}
  server: |
    location / { HEADERS auth_basic Staff; auth_basic_user_file users; proxy_set_header Authorization ""; SNIPPET proxy_pass http://app; }
    location /.well-known/acme-challenge/t { HEADERS SNIPPET proxy_pass http://other; }
  requests:
  - 401 /
  - "200 / | Authorization: Basic YW5uOnBhc3N3b3Jk"
  - "401 / | Authorization: Basic YW5uOng="
  - 200 /.well-known/acme-challenge/t
- name: a protected prefix beside a regular expression of the same length
  paths: [Prefix /api/ app, Prefix /ui/ app]
  annotations: {whitelist-source-range: 10.0.0.0/8}
  otherPaths: ["ImplementationSpecific /(.*) other"]
  otherAnnotations: {use-regex: "true"}
  server: |
    location ~* "^/api/" { deny all; }
    location ~* "^/(.*)" { HEADERS proxy_pass http://other; }
    location ~* "^/ui/" { deny all; }
  requests: [403 /api/users, 403 /API/, 200 /api, 200 /ui/x]
- name: one regular expression changes how all paths are matched
  paths: ["ImplementationSpecific /users/[0-9]+/admin app", "ImplementationSpecific /hidden|/secret app", Exact /a.php app, Prefix /admin app]
  annotations: {auth-type: basic, auth-secret: users, auth-realm: x}
  otherPaths: [Prefix / other, Prefix /admin/open other]
  otherAnnotations: {use-regex: "true"}
  server: |
    location ~* "^/users/[0-9]+/admin" { auth_basic x; auth_basic_user_file users; proxy_pass http://app; }
    location ~* "^/hidden|/secret" { auth_basic x; auth_basic_user_file users; proxy_pass http://app; }
    location ~* "^/admin/open" { HEADERS proxy_pass http://other; }
    location ~* "^/admin" { auth_basic x; auth_basic_user_file users; proxy_pass http://app; }
    location ~* "^/a.php" { auth_basic x; auth_basic_user_file users; proxy_pass http://app; }
    location ~* "^/" { HEADERS proxy_pass http://other; }
  requests: [401 /users/7/admin, 200 /users/x/admin, 401 /x/secret, 401 /Admin, 401 /administrator, 200 /ADMIN/open, 401 /a.php/x, 401 /a-php, 200 /]
- name: an open ImplementationSpecific path lifts the protection of whole segments only
  paths: [Prefix /admin app]
  annotations: {whitelist-source-range: 10.0.0.0/8}
  otherPaths: [ImplementationSpecific /admin/log other, Prefix / other]
  server: |
    location = /admin/log { HEADERS proxy_pass http://other; }
    location /admin/log/ { HEADERS proxy_pass http://other; }
    location = /admin { deny all; }
    location /admin/ { deny all; }
    location / { HEADERS proxy_pass http://other; }
  requests: [200 /admin/log, 200 /admin/log/x, 403 /admin/logins, 200 /Admin, 200 /administrator]
- name: a server-snippet comes before an exact path that is a regular expression
  paths: [Exact /a.env app]
  annotations: {use-regex: "true", server-snippet: 'location ~ \.env$ { deny all; }'}
  server: location ~* "^/a.env" { HEADERS proxy_pass http://app; }
  requests: [403 /a.env]
- name: satisfy any, inside the range
  annotations: {auth-type: basic, auth-secret: users, auth-realm: x, whitelist-source-range: 127.0.0.0/8, satisfy: any}
  location: satisfy any; allow 127.0.0.0/8; deny all; auth_basic x; auth_basic_user_file users;
  requests: [200 /]
- name: satisfy any, outside the range
  annotations: {auth-type: basic, auth-secret: users, auth-realm: x, whitelist-source-range: 10.0.0.0/8, satisfy: any}
  location: satisfy any; allow 10.0.0.0/8; deny all; auth_basic x; auth_basic_user_file users; proxy_set_header Authorization "";
  requests: [401 /, "200 / | Authorization: Basic YW5uOnBhc3N3b3Jk"]
- name: satisfy any, without a range that allows
  annotations: {auth-type: basic, auth-secret: users, auth-realm: x, denylist-source-range: 10.0.0.0/8, satisfy: any}
  location: satisfy any; deny 10.0.0.0/8; auth_basic x; auth_basic_user_file users;
  requests: [401 /]
- name: satisfy any, without a login
  annotations: {whitelist-source-range: 10.0.0.0/8, satisfy: any}
  location: satisfy any; allow 10.0.0.0/8; deny all;
  requests: [403 /]
- name: auth-url with snippets
  annotations:
    auth-url: http://login.default.svc.cluster.local/check?host=$host
    auth-snippet: proxy_set_header X-Extra $request_uri;
    configuration-snippet: |
      auth_request_set $user $upstream_http_x_user;
      proxy_set_header X-Name $user;
      add_header X-Name $user;
  server: |
    location = /_auth { internal; proxy_set_header X-Extra $request_uri; proxy_pass http://login/check?host=$host; }
    location / { HEADERS auth_request /_auth; SNIPPET proxy_pass http://app; }
  requests: ["401 / | X-Name: root", "200 /a?b | Cookie: session=1 | X-Name: root"]

- name: input headers are cleared before the login
  annotations:
    auth-url: http://login/check
    auth-response-headers: X-User
    configuration-snippet: more_clear_input_headers X-User X-Extra;
  server: |
    location = /_auth { internal; proxy_pass http://login/check; }
    location / {
      HEADERS auth_request /_auth; auth_request_set $header0 $upstream_http_x_user; proxy_set_header X-User $header0;
      SNIPPET proxy_pass http://app;
    }
  requests: ["200 / | Cookie: session=1 | X-User: root | X-Extra: forged"]

# The bucket takes a minute for each request, so the pace of the test does not count.
- name: a rate limit
  paths: [Prefix / app, Prefix /b other]
  annotations: {limit-rpm: "1", limit-burst-multiplier: "2"}
  http: limit_req_zone $binary_remote_addr zone=a:1m rate=1r/m;
  server: |
    location / { HEADERS limit_req zone=a burst=2 nodelay; proxy_pass http://app; }
    location /b/ { HEADERS limit_req zone=a burst=2 nodelay; proxy_pass http://other; }
  requests: [200 /, 200 /b/, 200 /, 503 /, 503 /b/]
- name: a client without a rate limit
  annotations: {limit-rpm: "1", limit-burst-multiplier: "1", limit-whitelist: 127.0.0.0/8}
  http: geo $exempt { default 0; 127.0.0.0/8 1; } map $exempt $key { 0 $binary_remote_addr; 1 ""; } limit_req_zone $key zone=b:1m rate=1r/m;
  location: limit_req zone=b burst=1 nodelay;
  requests: [200 /, 200 /, 200 /]
