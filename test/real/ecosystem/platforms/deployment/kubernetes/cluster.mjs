/** Kubernetes on one machine: the control plane, a kubelet with containerd, services, DNS and local volumes. */
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { cached, debianPackages, provide, quoted } from '../../tools.mjs'
import { eventually, shell } from '../lab.mjs'
import { SANDBOX_IMAGE } from './images.mjs'
import { bootMachine } from './machine.mjs'

const FROM_CONDA = [
  ...['server', 'node', 'client'].map((part) => `kubernetes-${part}=1.34`),
  'kubernetes-helm',
  'etcd',
  'coredns',
]
const FROM_DEBIAN = ['containerd', 'runc', 'containernetworking-plugins']
const [ADDRESS, PODS, SERVICES] = ['10.1.0.1', '10.1.0.0/24', '10.2.0.0/24']
const API = `https://${ADDRESS}:6443`
/** As in most clusters. For so long, the name of a new pod may lead to its old address. */
const DNS_CACHE_SECONDS = 30
const STORAGE_CLASS = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: { name: 'local', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
  volumeBindingMode: 'WaitForFirstConsumer',
  allowVolumeExpansion: true,
  provisioner: 'kubernetes.io/no-provisioner',
}

/** Returns their folder. Debian's are only unpacked, since an installed containerd would run on the host. */
export async function kubernetesPrograms() {
  await debianPackages('iptables', 'procps', 'libseccomp2')
  return cached('kubernetes', [...FROM_CONDA, ...FROM_DEBIAN].join(' '), async (cwd) => {
    const from = ['--override-channels', '--channel', 'conda-forge', ...FROM_CONDA]
    await provide('Kubernetes', 'micromamba', ['create', '--yes', '--prefix', `${cwd}/conda`, ...from])
    await provide('containerd', 'apt-get', ['download', ...FROM_DEBIAN], { cwd })
    await shell('for file in *.deb; do dpkg --extract $file .; rm $file; done', { cwd })
  })
}

/** Each daemon logs to `folder`. `images` is an archive of all images, since none can be pulled. It has no volumes yet. */
export async function startCluster(lab, folder, programs, images) {
  const searchPath = ['conda/bin', 'usr/bin', 'usr/sbin'].map((bin) => path.join(programs, bin))
  const run = await bootMachine(lab, folder, [...searchPath, process.env.PATH].join(':'))
  const write = (name, content) =>
    writeFileSync(path.join(folder, name), typeof content === 'string' ? content : JSON.stringify(content))
  const cluster = {
    folder,
    run,
    write,
    daemon: (program, ...args) => run(`${program} ${args.join(' ')} > ${program}.log 2>&1 &`),
    create(...items) {
      write('objects.json', { apiVersion: 'v1', kind: 'List', items })
      return run('kubectl create --filename objects.json')
    },
  }
  // Without an address of its own, a bridge changes it as pods come and go.
  await run(`ip link add pods up address 02:00:0a:01:00:01 type bridge
    ip address add ${ADDRESS}/24 dev pods
    ip route add ${SERVICES} dev pods`)
  await startRuntime(cluster, programs, images)
  await startControlPlane(cluster)
  await startWorker(cluster)
  await cluster.create(STORAGE_CLASS)
  await run('kubectl label namespace default pod-security.kubernetes.io/enforce=restricted')
  await eventually(() => run('kubectl wait --for condition=Ready node/machine; kubectl get sa default'))
  return cluster
}

async function startRuntime({ folder, run, write, daemon }, programs, images) {
  await run('mkdir networks')
  const ipam = { type: 'host-local', subnet: PODS, routes: [{ dst: SERVICES }] }
  const bridge = { type: 'bridge', bridge: 'pods', isGateway: true, hairpinMode: true, ipam }
  write('networks/pods.conflist', { cniVersion: '1.0.0', name: 'pods', plugins: [bridge] })
  write(
    'containerd.toml',
    `version = 2
    # These would write to the host's /opt, and load a kernel module.
    disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
    [plugins."io.containerd.grpc.v1.cri"]
    disable_apparmor = true
    restrict_oom_score_adj = true
    sandbox_image = "${SANDBOX_IMAGE}"
    [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "${programs}/usr/lib/cni"
    conf_dir = "${folder}/networks"`,
  )
  await daemon('containerd', '--config=containerd.toml')
  await eventually(() => run('ctr version'))
  await run(`ctr --namespace k8s.io images import ${quoted(images)}`)
}

async function startControlPlane({ run, write, daemon }) {
  const token = randomUUID()
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  write('accounts.key', privateKey.export({ type: 'sec1', format: 'pem' }))
  write('users.csv', `${token},admin,1,system:masters\n`)
  write('kubeconfig', {
    'current-context': 'lab',
    contexts: [{ name: 'lab', context: { cluster: 'lab', user: 'admin' } }],
    clusters: [{ name: 'lab', cluster: { server: API, 'certificate-authority': 'apiserver.crt' } }],
    users: [{ name: 'admin', user: { token } }],
  })
  await daemon('etcd', '--unsafe-no-fsync')
  await eventually(() => run('etcdctl endpoint health'))
  await daemon(
    'kube-apiserver',
    `--advertise-address=${ADDRESS} --service-cluster-ip-range=${SERVICES} --etcd-servers=http://127.0.0.1:2379`,
    '--cert-dir=. --token-auth-file=users.csv --kubelet-preferred-address-types=InternalIP',
    '--service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key',
    `--service-account-issuer=${API} --feature-gates=SizeBasedListCostEstimate=false,PodTopologyLabelsAdmission=true`,
  )
  await eventually(() => run('kubectl get --raw /readyz'))
  const alone = '--kubeconfig=kubeconfig --leader-elect=false --secure-port=0'
  await daemon('kube-scheduler', alone)
  await daemon('kube-controller-manager', alone, '--flex-volume-plugin-dir=/run/plugins')
}

async function startWorker({ run, write, daemon }) {
  write('kubelet.json', {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
    authorization: { mode: 'AlwaysAllow' },
    clusterDomain: 'cluster.local',
    clusterDNS: [ADDRESS],
    resolvConf: '',
    volumePluginDir: '/run/plugins',
    // It takes the host's swap, limits and free space as they are.
    failSwapOn: false,
    oomScoreAdj: 0,
    maxOpenFiles: Number(await run('ulimit -Hn')),
    enforceNodeAllocatable: [],
    evictionHard: { 'nodefs.available': '0%' },
    imageGCHighThresholdPercent: 100,
  })
  await daemon('kubelet', `--kubeconfig=kubeconfig --config=kubelet.json --node-ip=${ADDRESS}`)
  const untouched = ['max-per-core', 'tcp-timeout-established', 'tcp-timeout-close-wait']
  await daemon(
    'kube-proxy',
    `--kubeconfig=kubeconfig --cluster-cidr=${PODS} --oom-score-adj=0`,
    ...untouched.map((setting) => `--conntrack-${setting}=0`),
  )
  write(
    'Corefile',
    `cluster.local {
      cache ${DNS_CACHE_SECONDS}
      kubernetes {
        ttl ${DNS_CACHE_SECONDS}
        kubeconfig kubeconfig lab
      }
    }
    . {
      template ANY ANY {
        rcode NXDOMAIN
      }
    }`,
  )
  await daemon('coredns')
}

/** Each is a tmpfs in /run/NAME, so a remount can fill it. Unlike `hostPath`, `local` heeds a pod's `fsGroup`. */
export async function addVolumes({ run, create }, count) {
  const names = Array.from({ length: count }, () => `volume-${randomUUID()}`)
  for (const name of names) await run(`mount --mkdir --types tmpfs -o size=20g,mode=755 ${name} /run/${name}`)
  const here = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['machine'] }] }
  await create(
    ...names.map((name) => ({
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name },
      spec: {
        local: { path: `/run/${name}` },
        nodeAffinity: { required: { nodeSelectorTerms: [here] } },
        storageClassName: 'local',
        accessModes: ['ReadWriteOnce'],
        capacity: { storage: '50Gi' },
      },
    })),
  )
}
