# Turns the array of all manifests into the description (see runtime.sh) of the pod $pod, whose workload has the kind $kind.

def expand($variables): gsub("\\$\\((?<name>\\w+)\\)"; $variables[.name] // error("no variable \(.name)"));
def selects($labels): to_entries | all($labels[.key] == .value);
def port($container): . as $port | ($container.ports[] | select(.name == $port) | .containerPort) // tonumber;

def service_links:
  map(select(.kind == "Service" and .spec.clusterIP != "None")
    | (.metadata.name | ascii_upcase | gsub("-"; "_")) as $prefix | .spec.ports[0].port as $port
    | {"\($prefix)_SERVICE_HOST": "192.0.2.254", "\($prefix)_SERVICE_PORT": $port, "\($prefix)_PORT": "tcp://192.0.2.254:\($port)"})
  | add;

(.[] | select(.kind == $kind) | .spec) as $workload
| $workload.template as {metadata: {$labels}, $spec}
| $spec.containers[0] as $container
| if $spec.initContainers or $spec.containers[1] or $container.envFrom or $container.lifecycle.postStart
  then error("\($pod) uses a feature that is not imitated") else . end
| if any(.kind == "PodDisruptionBudget" and (.spec.selector.matchLabels | selects($labels)))
  then . else error("no disruption budget selects \($pod)") end
| map(select(.kind == "Service" and (.spec.selector | selects($labels)))) as $services
| if all($services[].spec.ports[]; .port == (.targetPort | port($container)))
  then . else error("a Service of \($pod) maps a port to another, which is not imitated") end
| (reduce $container.env[] as $variable (if $spec.enableServiceLinks == false then {} else service_links end;
    . as $earlier
    | .[$variable.name] = if $variable.value then $variable.value | expand($earlier)
      else {"metadata.name": $pod, "metadata.namespace": "default", "metadata.labels['topology.kubernetes.io/zone']": ""}[$variable.valueFrom.fieldRef.fieldPath] end)) as $variables
| def dns_names: map(.metadata.name | ., (select(. == $workload.serviceName) | "\($pod).\(.)") | "\(.).\($zone)") | join(" ");
{
  entrypoint: $container.command,
  args: $container.args | map(expand($variables)),
  env: $variables | to_entries | map("\(.key)=\(.value)"),
  user: $spec.securityContext | "\(.runAsUser):\(.runAsGroup)",
  readOnly: $container.securityContext.readOnlyRootFilesystem,
  securityContext: $spec.securityContext,
  preStop: $container.lifecycle.preStop,
  probes: [$container | .startupProbe, .livenessProbe, .readinessProbe | values | .httpGet
    | "\(.scheme // "HTTP" | ascii_downcase)://HOST:\(.port | port($container))\(.path)"],
  readyNames: $services | dns_names,
  unreadyNames: $services | map(select(.spec.publishNotReadyAddresses)) | dns_names,
  mounts: $container.volumeMounts | map(.name as $name | . + (
    ($spec.volumes[] | select(.name == $name) | . + {type: (keys - ["name"])[0]})
    // ($workload.volumeClaimTemplates[]? | select(.metadata.name == $name) | {type: "claim"})
    // error("no volume \($name)")))
}
