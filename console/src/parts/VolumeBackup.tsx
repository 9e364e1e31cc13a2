import type { ClaimBackup } from "../api/wire";
import { bytes } from "../format";
import { Cause } from "./Cause";
import { Ago } from "./Text";

const atRisk = ({ state }: ClaimBackup) => state === "Overdue" || state === "Failing" || state === "Unprotected";

/** Whether the claim has a warning about its backups. */
export const needsAttention = (backup: ClaimBackup | undefined) => !!backup && (atRisk(backup) || !!backup.warning);

/** The age of a claim's last good backup, its state unless all is well, or the progress of a restore. */
export function VolumeBackup({ backup }: { backup: ClaimBackup }) {
  const { state, lastGood, verified, warning, restoredBytes = 0, totalBytes } = backup;
  if (state === "Restoring") return <span>Restoring{!!totalBytes && `: ${bytes(restoredBytes)} of ${bytes(totalBytes)}`}</span>;
  const label = state === "Protected" ? warning && "Warning" : state;
  return (
    <span>
      {label && <span class={needsAttention(backup) ? "warning" : "muted"}>{label}</span>}
      {label && lastGood && " · "}
      {lastGood && <Ago time={lastGood} />}
      {verified && (
        <small class="wide">
          {" · "}verified <Ago time={verified} />
        </small>
      )}
    </span>
  );
}

/** Why a claim has its state, and what is wrong with its earlier backups. */
export const backupReasons = (backup: ClaimBackup | undefined) => [backup?.reason, backup?.warning].filter((text) => text !== undefined);

/** The reasons, to unfold below a row. An excluded claim needs no attention, so it gets no extra row. */
export function unfoldBackup(backup: ClaimBackup | undefined) {
  const reasons = backupReasons(backup);
  if (!reasons.length || backup?.state === "Excluded") return null;
  return reasons.map((reason) => <Cause key={reason} cause={reason} />);
}
