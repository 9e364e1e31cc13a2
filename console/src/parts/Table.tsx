import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";

export interface Column<T> {
  title: string;
  /** number aligns right. wide is left out on phones. wrap may take several lines, and takes the free width. */
  class?: string;
  cell(row: T): ComponentChildren;
}

interface Props<T> {
  label: string;
  rows: T[];
  columns: Column<NoInfer<T>>[];
  /** What unfolds below a row. */
  below?(row: T): ComponentChildren;
}

export function Table<T extends { id: string }>({ label, rows, columns, below }: Props<T>) {
  // Rows keep their places while the mouse is over the table, so that a click hits what it aimed at.
  const [held, hold] = useState<Map<string, number>>();
  const release = useRef(0);
  const place = (row: T) => held?.get(row.id) ?? rows.length;
  const onPointerMove = () => {
    if (!held) hold(new Map(rows.map((row, i) => [row.id, i])));
    clearTimeout(release.current);
    release.current = window.setTimeout(() => hold(undefined), 5000); // a parked mouse aims at nothing
  };
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a wide table
    <div class="card table" tabIndex={0} onPointerMove={onPointerMove} onPointerLeave={() => hold(undefined)}>
      <table aria-label={label}>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column.title} scope="col" class={column.class}>
                {column.title}
              </th>
            ))}
          </tr>
        </thead>
        {(held ? rows.toSorted((a, b) => place(a) - place(b)) : rows).map((row) => {
          const unfolded = below?.(row);
          return (
            <tbody key={row.id}>
              <tr data-row>
                {columns.map((column) => (
                  <td key={column.title} class={column.class}>
                    {column.cell(row)}
                  </td>
                ))}
              </tr>
              {unfolded && (
                <tr>
                  <td class="unfolded" colSpan={columns.length}>
                    {unfolded}
                  </td>
                </tr>
              )}
            </tbody>
          );
        })}
      </table>
    </div>
  );
}

/** Returns the first items of a long list, and a button for more. */
export function usePages<T>(all: T[], size: number): [T[], ComponentChildren] {
  const [limit, setLimit] = useState(size);
  const left = all.length - limit;
  const more = left > 0 && (
    <button type="button" class="more" onClick={() => setLimit(limit + Math.max(size, 50))}>
      Show more ({left.toLocaleString("en")} left)
    </button>
  );
  return [all.slice(0, limit), more];
}
