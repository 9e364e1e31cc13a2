// Code generated from the Go types by make console. DO NOT EDIT.

export const appKinds = ["pod", "replicaset", "deployment", "statefulset", "daemonset", "job", "cronjob", "replicationcontroller", ];
export const diagnosedKinds = ["pod", "deployment", "statefulset", "daemonset", "replicaset", "replicationcontroller", "job", "cronjob", "horizontalpodautoscaler", "service", "persistentvolumeclaim", "ingress", "gateway", "httproute", "grpcroute", "tlsroute", "node", "persistentvolume", ];
export const usedResources = ["configmaps", "secrets", "persistentvolumeclaims", "serviceaccounts", "horizontalpodautoscalers.autoscaling", "poddisruptionbudgets.policy", ];

/** detail.Autoscaler */
export interface Autoscaler {
  name: string;
  min: number;
  max: number;
}

/** detail.Detail */
export interface Detail {
  diagnosis: Diagnosis;
  hosts: Array<Hop>;
  services: Array<Hop>;
  volumes: Array<Hop>;
  pods: Array<PodDetail>;
  revisions: Array<Revision>;
  uses?: Array<Use>;
  autoscaler?: Autoscaler;
  helmRelease?: string;
  schedule?: Schedule;
  runs?: Array<Run>;
  omitted?: Array<string>;
}

/** detail.Drain */
export interface DrainPreview {
  obstacles: Array<Obstacle>;
}

/** detail.Hop */
export interface Hop {
  object: string;
  name: string;
  detail?: string;
  problem?: string;
}

/** detail.Objects */
export interface ObjectSurvey {
  counts: Record<string, number>;
  found?: Array<string>;
}

/** detail.Obstacle */
export interface Obstacle {
  namespace: string;
  pod: string;
  kind: "volume" | "noNode" | "noController" | "budget";
  reason: string;
}

/** detail.PodDetail */
export interface PodDetail {
  name: string;
  summary: Pod;
  revision?: number;
}

/** detail.Revision */
export interface Revision {
  number: number;
  created: string;
  current?: boolean;
  images: Array<string>;
  fields?: Array<ChangedField>;
  patch?: unknown;
  patchType?: string;
}

/** detail.Run */
export interface Run {
  job: string;
  result: "running" | "suspended" | "succeeded" | "failed";
  reason?: string;
  created: string;
  finished?: string;
  manual?: boolean;
}

/** detail.Schedule */
export interface Schedule {
  cron: string;
  timeZone: string;
  concurrency: string;
  suspended?: boolean;
  next?: string;
  lastSuccess?: string;
}

/** detail.Use */
export interface Use {
  object: string;
  detail?: string;
  readable?: boolean;
  missing?: boolean;
}

/** detail.UsedBy */
export interface UsedBy {
  apps: Array<string>;
  partial?: boolean;
}

/** gate.Grant */
export interface Grant {
  token: string;
  expires?: string;
}

/** gate.Options */
export interface LoginOptions {
  relay: boolean;
  oidc: boolean;
}

/** holtapi.BackupSummary */
export interface BackupSummary {
  enabled: boolean;
  notBackedUp?: number;
  location?: string;
  intervalSeconds?: number;
  states?: Record<string, number>;
  claims?: Array<ClaimBackup>;
}

/** holtapi.Change */
export interface Change {
  id: string;
  time: string;
  type: "created" | "edited" | "deleted" | "rollout" | "scaled" | "restart" | "unhealthy" | "healthy" | "pod" | "event";
  severity?: "error" | "warning";
  resource: string;
  kind: string;
  namespace?: string;
  name: string;
  app?: string;
  node?: string;
  author?: string;
  user?: string;
  summary: string;
  fields?: Array<ChangedField>;
}

/** holtapi.ChangedField */
export interface ChangedField {
  path: string;
  from?: unknown;
  to?: unknown;
}

/** holtapi.ClaimBackup */
export interface ClaimBackup {
  namespace: string;
  name: string;
  state: "Protected" | "Waiting" | "Failing" | "Overdue" | "Unprotected" | "Excluded" | "Restoring";
  reason?: string;
  warning?: string;
  lastGood?: string;
  verified?: string;
  restoredBytes?: number;
  totalBytes?: number;
}

/** holtapi.Diagnosis */
export interface Diagnosis {
  object: string;
  namespace?: string;
  state: string;
  level?: "down" | "failed" | "degraded" | "at-risk" | "progressing" | "healthy" | "asleep" | "finished" | "idle";
  changes?: Array<RecentChange>;
  findings?: Array<Finding>;
  notes?: Array<string>;
  checked?: Array<string>;
  unchecked?: Array<string>;
  placement?: Explanation;
  diskImage?: DiskImage;
  hosts?: Array<string>;
  addresses?: Array<string>;
  port?: number;
}

/** holtapi.DiskImage */
export interface DiskImage {
  health: "Healthy" | "Degraded" | "Unavailable";
  bytes: number;
  usedBytes?: number;
}

/** holtapi.Elections */
export interface Elections {
  count: number;
  windowSeconds: number;
  heartbeatMillis: number;
  configuredMillis: number;
}

/** holtapi.Explanation */
export interface Explanation {
  namespace: string;
  name: string;
  status: string;
  nodes?: Array<Verdict>;
  nearest?: string;
  help?: Array<string>;
}

/** holtapi.Finding */
export interface Finding {
  severity: "error" | "warning";
  chain?: Array<string>;
  cause: string;
  next: string;
  command?: string;
  problem?: "ImageNotImported" | "ImageInOtherNamespace" | "ImageNotPushed" | "RegistryDeniedNode" | "RegistryUnavailable" | "ServerDiskFull" | "EnvKeyMissing" | "VolumeKeyMissing" | "CSIDriverNotRegistered" | "NFSClientMissing" | "NFSAccessDenied" | "NFSMountFailed" | "VolumeAttachedElsewhere" | "AttacherTimedOut" | "AccessModeUnsupported" | "NoNodeForVolume" | "PodNetworkBroken" | "NoPublishedBackend" | "NotEnoughDevices" | "ResourceClaimNotReserved" | "CertificatePending" | "ACMEOff" | "ListenerCertificateMissing";
  resolvesItself?: boolean;
  log?: LogExcerpt;
  advisory?: boolean;
  ofTraffic?: boolean;
  othersServe?: boolean;
}

/** holtapi.HealthCount */
export interface HealthCount {
  healthy: number;
  total: number;
}

/** holtapi.HistoryGap */
export interface HistoryGap {
  from: string;
  until: string;
  namespace?: string;
  types?: Array<"created" | "edited" | "deleted" | "rollout" | "scaled" | "restart" | "unhealthy" | "healthy" | "pod" | "event">;
  reason: string;
}

/** holtapi.HistoryPage */
export interface HistoryPage {
  begins: string;
  changes: Array<Change>;
  more?: boolean;
  gaps?: Array<HistoryGap>;
}

/** holtapi.LogBatch */
export interface LogBatch {
  lines?: Array<LogLine>;
  notes?: Array<string>;
  several?: boolean;
  last?: boolean;
  failed?: boolean;
  incomplete?: boolean;
}

/** holtapi.LogExcerpt */
export interface LogExcerpt {
  pod: string;
  container: string;
  previous?: boolean;
  lines?: Array<string>;
  suspect?: string;
}

/** holtapi.LogLine */
export interface LogLine {
  time: string;
  pod: string;
  container: string;
  text: string;
  deleted?: boolean;
  partial?: boolean;
}

/** holtapi.Overview */
export interface Overview {
  namespace?: string;
  forbidden?: Array<string>;
  server: string;
  time: string;
  leader: string;
  errors: number;
  warnings: number;
  problems: Array<ReportedProblem>;
  servers: Array<ServerStatus>;
  nodes: HealthCount;
  pods: HealthCount;
  workloads: HealthCount;
  loadBalancers: HealthCount;
  sites: HealthCount;
  certificates: HealthCount;
  volumes?: VolumeSummary;
  trash?: TrashSummary;
  asleep?: number;
  finished?: number;
  extensions: HealthCount;
  requested: Record<string, number>;
  nextExpiry?: string;
  lastBackup?: string;
  volumeBackups?: BackupSummary;
  restores?: RestoreSummary;
  nodeVersions: Record<string, number>;
}

/** holtapi.PlanConflict */
export interface PlanConflict {
  message: string;
  holder?: string;
}

/** holtapi.PlanEdit */
export interface PlanEdit {
  before: string;
  after: string;
}

/** holtapi.PlanPatch */
export interface PlanPatch {
  type: string;
  body: string;
}

/** holtapi.PlanPost */
export interface PlanPost {
  path: string;
  body: string;
}

/** holtapi.PlanReport */
export interface PlanReport {
  revision: number;
  objects: Array<PlannedObject>;
  pods: Array<PlannedPod>;
  blocked?: Array<PlannedObject>;
  notes?: Array<string>;
  incomplete?: string;
  secretArguments?: boolean;
  composeRules?: boolean;
  verdicts?: boolean;
}

/** holtapi.PlanRequest */
export interface PlanRequest {
  objects: Array<unknown>;
  namespace: string;
  enforceNamespace?: boolean;
  serverSide?: boolean;
  forceConflicts?: boolean;
  fieldManager?: string;
  adopt?: Array<string>;
  replace?: Array<string>;
  edit?: PlanEdit;
  create?: string;
}

/** holtapi.PlannedObject */
export interface PlannedObject {
  kind: string;
  namespace?: string;
  name: string;
  action: "create" | "change" | "unchanged" | "refused" | "end" | "place" | "wait";
  fields?: Array<ChangedField>;
  reason?: string;
  warnings?: Array<string>;
  conflicts?: Array<PlanConflict>;
  patch?: PlanPatch;
  post?: PlanPost;
}

/** holtapi.PlannedPod */
export interface PlannedPod {
  namespace: string;
  name: string;
  action: "create" | "change" | "unchanged" | "refused" | "end" | "place" | "wait";
  node?: string;
  reason?: string;
}

/** holtapi.Problem */
export interface ReportedProblem {
  severity: "error" | "warning";
  object: string;
  namespace?: string;
  reason: string;
  command: string;
  id?: string;
  level?: "down" | "failed" | "degraded" | "at-risk" | "progressing" | "healthy" | "asleep" | "finished" | "idle";
  next?: string;
  since?: string;
  causedBy?: string;
  advisory?: boolean;
  changes?: Array<RecentChange>;
  log?: LogExcerpt;
}

/** holtapi.RecentChange */
export interface RecentChange {
  object: string;
  time: string;
  summary: string;
  user?: string;
  rollout?: boolean;
}

/** holtapi.Refusal */
export interface Refusal {
  rule: string;
  reasons: Array<string>;
}

/** holtapi.RestoreSummary */
export interface RestoreSummary {
  count: number;
  restoredBytes: number;
  totalBytes: number;
  claims: Array<ClaimBackup>;
}

/** holtapi.ServerStatus */
export interface ServerStatus {
  name: string;
  voter: boolean;
  alive: boolean;
  lag: number;
  version?: string;
  lastBackup?: string;
  backupError?: string;
  backupSeconds?: number;
  s3Folder?: string;
  lastS3Backup?: string;
  s3Error?: string;
  elections?: Elections;
}

/** holtapi.TrashSummary */
export interface TrashSummary {
  volumes: number;
  bytes: number;
}

/** holtapi.Verdict */
export interface Verdict {
  node: string;
  refusals?: Array<Refusal>;
}

/** holtapi.VolumeSummary */
export interface VolumeSummary {
  health: Record<string, number>;
  bytes: number;
  usedBytes: number;
}

/** series.Charts */
export interface Charts {
  begins: string;
  start: string;
  stepSeconds: number;
  series: Array<Series>;
  notes?: Array<string>;
}

/** summary.Amount */
export interface Amount {
  used?: number;
  requested?: number;
  limit?: number;
}

/** summary.App */
export interface App {
  health: "healthy" | "progressing" | "degraded" | "down" | "asleep" | "finished" | "idle";
  level: "down" | "failed" | "degraded" | "at-risk" | "progressing" | "healthy" | "asleep" | "finished" | "idle";
  ready: number;
  desired: number;
  images: Array<string>;
  hosts?: Array<string>;
  restarts?: number;
  schedule?: string;
  suspended?: boolean;
  changed: string;
  cpu?: Amount;
  memory?: Amount;
}

/** summary.Cluster */
export interface Cluster {
  server: string;
  hasLeader: boolean;
  version: string;
  history: boolean;
}

/** summary.Machine */
export interface Machine {
  state: "ready" | "lost" | "notReady";
  level: "down" | "failed" | "degraded" | "at-risk" | "progressing" | "healthy" | "asleep" | "finished" | "idle";
  since?: string;
  stranded?: number;
  evictAt?: string;
  node?: boolean;
  server?: "leader" | "voter" | "nonvoter";
  cordoned?: boolean;
  address?: string;
  version?: string;
  cpu?: Amount;
  memory?: Amount;
  disk?: Amount;
  pods?: number;
}

/** summary.Pod */
export interface Pod {
  app: string;
  node?: string;
  state: "ready" | "starting" | "waiting" | "failing" | "ending" | "unknown" | "done";
  reason?: string;
  restarts?: number;
}

/** summary.Problem */
export interface Problem {
  severity: "error" | "warning";
  object: string;
  namespace?: string;
  app?: string;
  chain?: Array<string>;
  cause: string;
  next?: string;
  command?: string;
  level: "down" | "failed" | "degraded" | "at-risk" | "progressing" | "healthy" | "asleep" | "finished" | "idle";
  symptom?: string;
  advisory?: boolean;
  changes?: Array<RecentChange>;
  log?: LogExcerpt;
}

/** summary.Route */
export interface Route {
  object: string;
  path: string;
  label: string;
  service?: string;
  app?: string;
  endpoints: number;
  asleep?: boolean;
}

/** summary.Site */
export interface Site {
  url?: string;
  certificateExpires?: string;
  problem?: string;
  routes: Array<Route>;
}

/** summary.UnusedData */
export interface UnusedData {
  volume: string;
  node: string;
  bytes?: number;
  health: string;
  cause: string;
  next: string;
  command: string;
}

/** summary.Update */
export interface Update {
  time: string;
  reset?: boolean;
  viewer?: Viewer;
  cluster?: Cluster;
  report?: Overview;
  problems?: Record<string, Problem | null>;
  apps?: Record<string, App | null>;
  pods?: Record<string, Pod | null>;
  machines?: Record<string, Machine | null>;
  sites?: Record<string, Site | null>;
  volumes?: Record<string, Volume | null>;
  unusedData?: Record<string, UnusedData | null>;
}

/** summary.Viewer */
export interface Viewer {
  user: string;
  namespaces: Array<string>;
  forbidden?: Array<string>;
  podsOmitted?: number;
  problemsOmitted?: number;
}

/** summary.Volume */
export interface Volume {
  phase: string;
  class?: string;
  node?: string;
  app?: string;
  size: Amount;
  health?: string;
  backup?: ClaimBackup;
}

/** table.Series */
export interface Series {
  subject: string;
  metric: string;
  values: Array<number | null>;
  max?: Array<number | null>;
}
