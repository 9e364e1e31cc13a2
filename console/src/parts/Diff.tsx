import type { ChangedField } from "../api/wire";

const text = (value: unknown) => (typeof value === "string" && value ? value : JSON.stringify(value, null, 2));

export const Diff = ({ fields }: { fields: ChangedField[] | undefined }) =>
  fields?.length ? (
    <div class="diff card">
      {fields.map(({ path, from, to }) => (
        <div key={path}>
          <code>{path.split(/(?=\.)/).map((step) => [step, <wbr key={step} />])}</code>
          {from !== undefined && <del>{text(from)}</del>}
          {to !== undefined && <ins>{text(to)}</ins>}
        </div>
      ))}
    </div>
  ) : null;
