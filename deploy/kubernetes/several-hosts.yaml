# Three hosts on your PostgreSQL. They need the Secrets stepd and stepd-tls; see
# docs/operating/containers.md.
apiVersion: v1
kind: Service
metadata:
  name: stepd
spec:
  selector: {app.kubernetes.io/name: stepd}
  ports:
    - {name: https, port: 7711, targetPort: https}
    - {name: webhooks, port: 7712, targetPort: webhooks}  # This is plain HTTP, for an Ingress.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: stepd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: stepd}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stepd
spec:
  replicas: 3
  podManagementPolicy: Parallel
  serviceName: stepd
  selector:
    matchLabels: {app.kubernetes.io/name: stepd}
  template:
    metadata:
      labels: {app.kubernetes.io/name: stepd}
    spec:
      # A Service named stepd-config would otherwise set STEPD_CONFIG_ variables.
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 120  # This must be longer than the drain plus stop_grace.
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: stepd}
      containers:
        - name: stepd
          image: stepd  # Name your own build in your registry.
          imagePullPolicy: IfNotPresent
          env:
            # A mounted file follows its Secret, while a variable would keep the old value.
            - {name: STEPD_CONFIG_TOKEN_FILE, value: /etc/stepd/secrets/admin-token}
            - {name: STEPD_CONFIG_STORE__URL_FILE, value: /etc/stepd/secrets/store-url}
            - {name: STEPD_CONFIG_TLS__CERTIFICATE, value: /etc/stepd/tls/tls.crt}
            - {name: STEPD_CONFIG_TLS__KEY, value: /etc/stepd/tls/tls.key}
            - {name: STEPD_CONFIG_LOG_FORMAT, value: json}
            - {name: STEPD_CONFIG_WEBHOOKS__LISTEN, value: "tcp:0.0.0.0:7712"}
          ports:
            - {name: https, containerPort: 7711}
            - {name: webhooks, containerPort: 7712}
          livenessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /v1/health/live}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /v1/health/ready}
            periodSeconds: 5
            timeoutSeconds: 3
          lifecycle:
            preStop:
              exec:
                command: [stepctl, host, drain, --self, --wait, --timeout, 90s]
          resources:
            requests: {cpu: 250m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: state, mountPath: /var/lib/stepd}
            - {name: secrets, mountPath: /etc/stepd/secrets, readOnly: true}
            - {name: tls, mountPath: /etc/stepd/tls, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: secrets
          secret: {secretName: stepd, defaultMode: 0440}
        - name: tls
          secret: {secretName: stepd-tls, defaultMode: 0440}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    # The state folder keeps the earlier builds of plugins, which compensations may need.
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
