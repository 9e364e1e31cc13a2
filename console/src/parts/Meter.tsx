import type { Amount } from "../api/wire";
import { known, type Unit } from "../format";

/** A bar up to the limit. The fill is the use, and the tick is what pods request. */
export function Meter({ label, amount, unit }: { label?: string; amount: Amount | undefined; unit: Unit }) {
  const { used, requested, limit } = amount ?? {};
  const part = (n = 0) => (limit ? Math.min(n / limit, 1) : 0);
  const tone = (n?: number) => (part(n) >= 0.9 ? "warning" : undefined);
  const text = `${used === undefined ? "usage unknown" : `${unit(used)} used`}${requested ? `, ${unit(requested)} requested` : ""}, out of ${known(unit, limit)}`;
  return (
    <div class="meter" role="img" aria-label={`${label ?? ""} ${text}`} title={text}>
      {label && <small>{label}</small>}
      <span>
        {!!used && <i class={tone(used)} style={{ width: `${part(used) * 100}%` }} />}
        {!!requested && <b class={tone(requested)} style={{ left: `${part(requested) * 100}%` }} />}
      </span>
      <small>
        <span class={tone(used) ?? "strong"}>{limit && used ? `${Math.round(part(used) * 100)} %` : known(unit, used)}</span>
        {!!limit && ` of ${unit(limit)}`}
      </small>
    </div>
  );
}
