// The headings, lists and controls that all screens are made of.
import type { ComponentChildren } from "preact";
import { go, here, parameter } from "../frame/route";

export const Title = ({ text, below, children }: { text: ComponentChildren; below?: ComponentChildren; children?: ComponentChildren }) => (
  <div class="title">
    <div>
      <h1>{text}</h1>
      {below && <p class="muted">{below}</p>}
    </div>
    {children && <div class="row">{children}</div>}
  </div>
);

export const Section = ({ title, beside, children }: { title: string; beside?: ComponentChildren; children: ComponentChildren }) => (
  <section class="stack">
    <div class="heading">
      <h2>{title}</h2>
      {beside}
    </div>
    {children}
  </section>
);

/** Joins the parts that have a value. */
export const dotted = (...parts: (string | number | false | undefined)[]) => parts.filter(Boolean).join(" · ");

export const Facts = ({ of }: { of: Record<string, ComponentChildren> }) => (
  <dl class="facts">
    {Object.entries(of).map(
      ([name, value]) =>
        !!value && (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ),
    )}
  </dl>
);

export const Filter = () => (
  <input
    type="search"
    aria-label="Filter"
    placeholder="Filter"
    aria-keyshortcuts="/"
    value={parameter("filter")}
    onInput={(event) => go(here({ filter: event.currentTarget.value }), "replaceState")}
  />
);

/** Links that set one parameter. labels has its values, with "" for the default. */
export const Choice = ({ name, labels }: { name: string; labels: Record<string, string> }) => (
  <div class="choice">
    {Object.entries(labels).map(([value, label]) => (
      <a key={value} href={here({ [name]: value })} aria-current={parameter(name) === value}>
        {label}
      </a>
    ))}
  </div>
);
