# One stepd on SQLite. It needs the Secrets stepd and stepd-tls; see docs/operating/containers.md.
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
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stepd
spec:
  replicas: 1  # A second pod would have a store of its own; see several-hosts.yaml.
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
      terminationGracePeriodSeconds: 30  # This must be longer than stop_grace (25 s).
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: stepd
          image: stepd  # Name your own build in your registry.
          imagePullPolicy: IfNotPresent
          env:
            # A mounted file follows its Secret, while a variable would keep the old value.
            - {name: STEPD_CONFIG_TOKEN_FILE, value: /etc/stepd/secrets/admin-token}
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
    # SQLite needs a block device or a local disk, not a network file system.
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
