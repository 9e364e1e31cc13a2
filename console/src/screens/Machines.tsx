import { apps, forbidden, machines, nameOf, namespaceOf, report, sorted, unusedData, volumes } from "../api/live";
import type { Report, Server, Volume } from "../api/wire";
import { bytes, cores, count, known, matches, type Unit } from "../format";
import { parameter, toApp, toMachine, toObject } from "../frame/route";
import { Cause } from "../parts/Cause";
import { dotted, Filter, Section, Title } from "../parts/Layout";
import { MachineCards } from "../parts/MachineCards";
import { Meter } from "../parts/Meter";
import { Forbidden } from "../parts/States";
import { type Column, Table, usePages } from "../parts/Table";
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
            machines={all.filter((machine) => matches(parameter("filter"), `${machine.id} ${machine.state} ${machine.version}`))}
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
  return (
    <Section title={title}>
      <Table
        label={title}
        rows={rows.slice(0, 5)}
        columns={[
          { title: "App", class: "wrap", cell: ({ id }) => <AppLink id={id} /> },
          { title: "Used", class: "number", cell: ({ used }) => known(unit, used) },
          { title: "Requested", class: "number muted", cell: ({ requested }) => known(unit, requested) },
          { title: "Limit", class: "number muted wide", cell: ({ limit }) => known(unit, limit) },
        ]}
      />
    </Section>
  );
}

/** Claims whose backups need attention come first, then those that are being restored, and then the fullest. */
function Volumes() {
  const fullest = sorted(volumes).map((volume) => ({ ...volume, part: (volume.size.used ?? 0) / (volume.size.limit || 1) }));
  const urgency = ({ backup }: Volume) => (needsAttention(backup) ? 2 : Number(backup?.state === "Restoring"));
  const backupColumn: Column<Volume> = {
    title: "Last good backup",
    cell: ({ backup }) =>
      backup && (
        <span title={backup.reason}>
          <VolumeBackup backup={backup} />
        </span>
      ),
  };
  const backupsOff = !!report.value?.volumeBackups?.notBackedUp;
  const [rows, more] = usePages(
    fullest.sort((a, b) => urgency(b) - urgency(a) || b.part - a.part),
    10,
  );
  return (
    <Section
      title="Volumes"
      beside={backupsOff && <small>Volumes are not backed up. To change that, start the servers with --backup-to.</small>}
    >
      <Table
        label="Volumes"
        rows={rows}
        columns={[
          {
            title: "PVC",
            cell: ({ id }) => (
              <>
                <a href={toObject(id.replace("/", "/persistentvolumeclaim/"))}>{nameOf(id)}</a>{" "}
                <small class="wide">{namespaceOf(id)}</small>
              </>
            ),
          },
          { title: "App", class: "wide", cell: ({ app }) => app && <a href={toApp(app)}>{nameOf(app)}</a> },
          { title: "Machine", class: "wide", cell: ({ node }) => node },
          { title: "Class", class: "wide muted", cell: (volume) => volume.class },
          { title: "State", class: "wide", cell: ({ phase, health }) => dotted(phase, health) },
          { title: "Usage", cell: ({ size }) => <Meter amount={{ used: size.used, limit: size.limit ?? size.requested }} unit={bytes} /> },
          ...(fullest.some((volume) => volume.backup) ? [backupColumn] : []),
        ]}
        below={({ backup }) => unfoldBackup(backup)}
      />
      {more}
    </Section>
  );
}

/** Unclaimed data comes before the trash, because it needs a decision. */
function UnusedData() {
  const all = sorted(unusedData).sort((a, b) => Number(a.health === "Trashed") - Number(b.health === "Trashed"));
  const [rows, more] = usePages(all, 5);
  return (
    <Section title="Unused volume data">
      <Table
        label="Unused volume data"
        rows={rows}
        columns={[
          { title: "Volume", class: "wrap", cell: ({ volume }) => volume },
          { title: "Machine", cell: ({ node }) => <a href={toMachine(node)}>{node}</a> },
          { title: "State", cell: ({ health }) => health },
          { title: "Size", class: "number wide", cell: (data) => known(bytes, data.bytes) },
        ]}
        below={({ cause, next, command }) => <Cause cause={cause} next={next} command={command} />}
      />
      {more}
    </Section>
  );
}

function Servers({ report: { servers, leader } }: { report: Report }) {
  const voters = servers.filter((server) => server.voter);
  const spare = voters.filter((server) => server.alive).length - (Math.floor(voters.length / 2) + 1);
  const quorum =
    spare < 0
      ? "The cluster has lost quorum."
      : spare
        ? `The cluster can tolerate the loss of ${count(spare, "server")}.`
        : "Losing one voting server would break quorum.";
  const role = ({ name, alive, voter }: Server) =>
    alive ? name === leader ? "leader" : voter ? "follower" : "non-voter" : <span class="error">not responding</span>;
  return (
    <Section title="Raft and backups" beside={<small>{quorum}</small>}>
      <Table
        label="Servers"
        rows={servers.map((server) => ({ ...server, id: server.name }))}
        columns={[
          { title: "Server", cell: ({ name }) => <a href={toMachine(name)}>{name}</a> },
          { title: "Role", cell: role },
          { title: "Version", class: "wide muted", cell: ({ version }) => version },
          { title: "Last backup", cell: (s) => s.alive && <Backup on={!!s.backupSeconds} last={s.lastBackup} error={s.backupError} /> },
          {
            title: "Last S3 backup",
            class: "wide",
            cell: (s) => s.alive && <Backup on={!!s.s3Folder} last={s.lastS3Backup} error={s.s3Error} />,
          },
          { title: "Entries behind", class: "number wide", cell: ({ alive, lag }) => (alive ? lag : "–") },
        ]}
      />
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
