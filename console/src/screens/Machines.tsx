import { apps, forbidden, machines, nameOf, namespaceOf, report, sorted, unusedData, volumes } from "../api/live";
import type { Overview, ServerStatus, Volume } from "../api/wire";
import { bytes, cores, count, known, matches, type Unit } from "../format";
import { parameter, toApp, toMachine, toObject } from "../frame/route";
import { wordsOf } from "../levels";
import { Cause } from "../parts/Cause";
import { dotted, Filter, Section, Title } from "../parts/Layout";
import { MachineCards } from "../parts/MachineCards";
import { Meter } from "../parts/Meter";
import { Forbidden } from "../parts/States";
import { type Column, ordered, Table, usePages } from "../parts/Table";
import { Ago } from "../parts/Text";
import { needsAttention, unfoldBackup, VolumeBackup } from "../parts/VolumeBackup";
import { AppLink } from "./Apps";

export function Machines() {
  const all = sorted(machines);
  const versions = [...Map.groupBy(all, (machine) => machine.version)].map(
    ([version, group]) => version && `${group.length} on ${version}`,
  );
  return (
    <>
      <Title text="Machines" below={dotted(...versions)}>
        {!forbidden("machines") && <Filter />}
      </Title>
      {forbidden("machines") ? (
        <Forbidden resource="nodes" />
      ) : (
        <div class="stack">
          <MachineCards
            machines={all.filter((machine) => matches(parameter("filter"), `${machine.id} ${wordsOf(machine.level)} ${machine.version}`))}
          />
          <small>Each bar shows the machine's usage, and the tick marks what its pods request.</small>
        </div>
      )}
      {apps.value.size > 0 && (
        <div class="halves">
          <Consumers title="Top CPU usage" metric="cpu" unit={cores} />
          <Consumers title="Top memory usage" metric="memory" unit={bytes} />
        </div>
      )}
      {forbidden("volumes") ? <Forbidden resource="persistentvolumeclaims" /> : volumes.value.size > 0 && <Volumes />}
      {unusedData.value.size > 0 && <UnusedData />}
      {report.value && <Servers report={report.value} />}
    </>
  );
}

function Consumers({ title, metric, unit }: { title: string; metric: "cpu" | "memory"; unit: Unit }) {
  const rows = sorted(apps)
    .map((app) => ({ id: app.id, ...app[metric] }))
    .sort((a, b) => (b.used ?? 0) - (a.used ?? 0));
  const columns: Column<(typeof rows)[number]>[] = [
    { title: "App", class: "wrap", value: ({ id }) => nameOf(id), cell: ({ id }) => <AppLink id={id} /> },
    { title: "Used", value: ({ used }) => used, class: "number", cell: ({ used }) => known(unit, used) },
    { title: "Requested", value: ({ requested }) => requested, class: "number muted", cell: ({ requested }) => known(unit, requested) },
    { title: "Limit", value: ({ limit }) => limit, class: "number muted wide", cell: ({ limit }) => known(unit, limit) },
  ];
  return (
    <Section title={title}>
      <Table label={title} rows={ordered(rows, columns, `sort-${metric}`).slice(0, 5)} sortedBy={`sort-${metric}`} columns={columns} />
    </Section>
  );
}

/** These are the phases and the words of holt volume list that need attention. */
const volumeTones: Record<string, string> = { Lost: "error", Unavailable: "error", Degraded: "warning" };

const VolumeState = ({ volume: { phase, health } }: { volume: Volume }) => (
  <span class={volumeTones[phase] ?? volumeTones[health ?? ""]}>{dotted(phase, health)}</span>
);

/** Claims whose backups need attention come first, then those that are being restored, and then the fullest. */
function Volumes() {
  const fullest = sorted(volumes).map((volume) => ({ ...volume, part: (volume.size.used ?? 0) / (volume.size.limit || 1) }));
  const urgency = ({ backup }: Volume) => (needsAttention(backup) ? 2 : Number(backup?.state === "Restoring"));
  const backupColumn: Column<Volume> = {
    title: "Last good backup",
    value: ({ backup }) => backup?.lastGood,
    cell: ({ backup }) =>
      backup && (
        <span title={backup.reason}>
          <VolumeBackup backup={backup} />
        </span>
      ),
  };
  const backupsOff = !!report.value?.volumeBackups?.notBackedUp;
  const columns: Column<(typeof fullest)[number]>[] = [
    {
      title: "PVC",
      value: ({ id }) => nameOf(id),
      cell: ({ id }) => (
        <>
          <a href={toObject(id.replace("/", "/persistentvolumeclaim/"))}>{nameOf(id)}</a> <small class="wide">{namespaceOf(id)}</small>
        </>
      ),
    },
    {
      title: "App",
      class: "wide",
      value: ({ app }) => app && nameOf(app),
      cell: ({ app }) => app && <a href={toApp(app)}>{nameOf(app)}</a>,
    },
    { title: "Machine", class: "wide", value: ({ node }) => node, cell: ({ node }) => node },
    { title: "Class", value: (volume) => volume.class, class: "wide muted", cell: (volume) => volume.class },
    {
      title: "State",
      class: "wide",
      value: ({ phase, health }) => dotted(phase, health),
      cell: (volume) => <VolumeState volume={volume} />,
    },
    {
      title: "Usage",
      value: ({ part }) => part,
      cell: ({ size }) => <Meter amount={{ used: size.used, limit: size.limit ?? size.requested }} unit={bytes} />,
    },
    ...(fullest.some((volume) => volume.backup) ? [backupColumn] : []),
  ];
  fullest.sort((a, b) => urgency(b) - urgency(a) || b.part - a.part);
  const [rows, more] = usePages(ordered(fullest, columns, "sort-volumes"), 10);
  return (
    <Section
      title="Volumes"
      beside={backupsOff && <small>Volumes are not backed up. To change that, start the servers with --backup-to.</small>}
    >
      <Table label="Volumes" sortedBy="sort-volumes" rows={rows} columns={columns} below={({ backup }) => unfoldBackup(backup)} />
      {more}
    </Section>
  );
}

/** Unclaimed data comes before the trash, because it needs a decision. */
function UnusedData() {
  const all = sorted(unusedData).sort((a, b) => Number(a.health === "Trashed") - Number(b.health === "Trashed"));
  const columns: Column<(typeof all)[number]>[] = [
    { title: "Volume", value: ({ volume }) => volume, class: "wrap", cell: ({ volume }) => volume },
    { title: "Machine", value: ({ node }) => node, cell: ({ node }) => <a href={toMachine(node)}>{node}</a> },
    { title: "State", value: ({ health }) => health, cell: ({ health }) => health },
    { title: "Size", value: (data) => data.bytes, class: "number wide", cell: (data) => known(bytes, data.bytes) },
  ];
  const [rows, more] = usePages(ordered(all, columns, "sort-unused"), 5);
  return (
    <Section title="Unused volume data">
      <Table
        label="Unused volume data"
        sortedBy="sort-unused"
        rows={rows}
        columns={columns}
        below={({ cause, next, command }) => <Cause cause={cause} next={next} command={command} />}
      />
      {more}
    </Section>
  );
}

function Servers({ report: { servers, leader } }: { report: Overview }) {
  const voters = servers.filter((server) => server.voter);
  const spare = voters.filter((server) => server.alive).length - (Math.floor(voters.length / 2) + 1);
  const quorum =
    spare < 0
      ? "The cluster has lost quorum."
      : spare
        ? `The cluster can tolerate the loss of ${count(spare, "server")}.`
        : "Losing one voting server would break quorum.";
  const role = ({ name, alive, voter }: ServerStatus) => (alive ? (name === leader ? "leader" : voter ? "follower" : "non-voter") : "down");
  const rows = servers.map((server) => ({ ...server, id: server.name }));
  const columns: Column<ServerStatus>[] = [
    { title: "Server", value: ({ name }) => name, cell: ({ name }) => <a href={toMachine(name)}>{name}</a> },
    { title: "Role", value: role, cell: (server) => <span class={server.alive ? undefined : "error"}>{role(server)}</span> },
    { title: "Version", value: ({ version }) => version, class: "wide muted", cell: ({ version }) => version },
    {
      title: "Last backup",
      value: (s) => s.lastBackup,
      cell: (s) => s.alive && <Backup on={!!s.backupSeconds} last={s.lastBackup} error={s.backupError} />,
    },
    {
      title: "Last S3 backup",
      value: (s) => s.lastS3Backup,
      class: "wide",
      cell: (s) => s.alive && <Backup on={!!s.s3Folder} last={s.lastS3Backup} error={s.s3Error} />,
    },
    { title: "Entries behind", value: ({ lag }) => lag, class: "number wide", cell: ({ alive, lag }) => (alive ? lag : "–") },
  ];
  return (
    <Section title="Raft and backups" beside={<small>{quorum}</small>}>
      <Table label="Servers" rows={ordered(rows, columns, "sort-servers")} sortedBy="sort-servers" columns={columns} />
    </Section>
  );
}

function Backup({ on, last, error }: { on: boolean; last?: string; error?: string }) {
  if (error)
    return (
      <span class="error" title={error}>
        {error}
      </span>
    );
  return last ? <Ago time={last} /> : <span class="muted">{on ? "none yet" : "off"}</span>;
}
