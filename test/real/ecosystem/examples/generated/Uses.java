import com.google.gson.Gson;
import com.google.gson.reflect.TypeToken;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import okhttp3.OkHttpClient;
import okhttp3.RequestBody;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.JSON;
import org.openapitools.client.api.DefaultApi;
import org.openapitools.client.model.BucketProperties;
import org.openapitools.client.model.BucketPropertiesR;
import org.openapitools.client.model.Change;
import org.openapitools.client.model.Error;
import org.openapitools.client.model.Transaction;
import org.openapitools.client.model.TransactionCheck;
import org.openapitools.client.model.TransactionKey;
import org.openapitools.client.model.TransactionWrite;
import org.openapitools.client.model.Versions;

/** Uses the client that generated-client.ts has generated, through its own methods and models only. */
public class Uses {
  public static void main(String[] arguments) throws Exception {
    var url = System.getenv("ROTUNDA_URL");
    var http = new OkHttpClient.Builder().readTimeout(Duration.ofSeconds(70)).retryOnConnectionFailure(false).build();
    var client = new ApiClient(http) {
      final Gson withNulls = JSON.getGson().newBuilder().serializeNulls().create();

      @Override
      public RequestBody serialize(Object body, String type) throws ApiException {
        if (body instanceof Transaction) return super.serialize(withNulls.toJson(body).getBytes(StandardCharsets.UTF_8), type);
        if (!(body instanceof Change)) return super.serialize(body, type);
        var operators = withNulls.toJsonTree(body).getAsJsonObject();
        operators.entrySet().removeIf(operator -> operator.getValue().isJsonNull());
        return super.serialize(operators.toString().getBytes(StandardCharsets.UTF_8), type);
      }
    };
    var db = new DefaultApi(client.setBasePath(url));
    db.putValue("carts", "alice", "milk".getBytes()).replace(true).w("all").ttl("3600").execute();
    byte[] value = db.getValue("carts", "alice").r("1").execute();
    db.patchValue("users", "ann").change(new Change().set(Collections.singletonMap("role", null))).execute();
    var grant = db.acquireLock("jobs", "report").waitMs(60_000).execute();
    equal(new String(value), "milk");
    siblings(db);
    documents(db);
    changes(db);
    locks(db);
    transactions(db);
    // Longer than the default timeout, and shorter than the lease of `grant`.
    db.renewLock("jobs", "report", grant.getLease()).execute();
    equal(Error.fromJson(refusal(409, db.acquireLock("jobs", "report").waitMs(11_000)::execute)).getError().getCode(), "LOCK_HELD");
    var bucket = db.putBucketProperties("carts", new BucketProperties().r(new BucketPropertiesR(1))).execute();
    equal(List.of(bucket.getR().getInteger(), bucket.getW().getString()), List.of(1, "quorum"));
    equal(db.getCluster().execute().getMembers().size(), 1);
  }

  static void siblings(DefaultApi db) throws Exception {
    var key = "a/b \u00fc?+%";
    for (byte one : new byte[] {-1, 0}) db.putValue("lists", key, new byte[] {one}).execute();
    var conflict = Versions.fromJson(refusal(300, db.getValue("lists", key)::execute));
    equal(conflict.getVersions().stream().map(one -> (int) one.getValue()[0]).sorted().toList(), List.of(-1, 0));
    db.putValue("lists", key, new byte[] {-2}).rotundaContext(conflict.getContext()).execute();
    equal((int) db.getValue("lists", key).execute()[0], -2);

    var page = db.listKeys("lists").prefix(key).values(true).execute();
    equal(page.getKeys().get(0).getString(), key);
    equal((int) page.getEntries().get(0).getVersions().getVersions().get(0).getValue()[0], -2);
    db.deleteValue("lists", key).execute();
    equal(Error.fromJson(refusal(404, db.getValue("lists", key)::execute)).getError().getCode(), "NOT_FOUND");
  }

  static void documents(DefaultApi db) throws Exception {
    var change = new Change().increment(Map.of("n", 2));
    for (int attempt = 0; attempt < 2; attempt++) db.patchValue("shop", "k").change(change).rotundaOperation("once").execute();
    db.patchValue("shop", "k").ttl("60").execute();
    equal(new String(db.getValue("shop", "k").execute()), "{\"n\":2}");
  }

  /** generated-client.ts compares what these store. */
  static void changes(DefaultApi db) throws Exception {
    var calls = new Gson().fromJson(Files.readString(Path.of("changes.json")), new TypeToken<List<Map<String, Object>>>() {});
    for (int at = 0; at < calls.size(); at++) {
      var given = (Map<?, ?>) calls.get(at).get("change");
      var change = new Change().replaceAll(given.get("replaceAll")).update(given.get("update")).replace(given.get("replace"))
          .set(given.get("set")).increment(given.get("increment")).remove(given.get("remove")).add(given.get("add"));
      db.patchValue("changes", "" + at).change(change).ttl((String) calls.get(at).get("ttl")).execute();
    }
  }

  static void locks(DefaultApi db) throws Exception {
    var grant = db.acquireLock("jobs", "k").ttl(600.0).execute();
    equal(grant.getVersion() > 1L << 32, true);
    equal(Error.fromJson(refusal(409, db.acquireLock("jobs", "k")::execute)).getError().getCode(), "LOCK_HELD");
    equal(db.renewLock("jobs", "k", grant.getLease()).execute().getVersion(), grant.getVersion());
    db.releaseLock("jobs", "k", grant.getLease()).execute();
    equal(db.incrementAtomic("hits", "k", 1L << 40).execute(), 1L << 40);
  }

  static void transactions(DefaultApi db) throws Exception {
    var create = new Transaction()
      .addChecksItem(new TransactionCheck().bucket("users").key("ann").version(null))
      .addWritesItem(new TransactionWrite().bucket("users").key("ann").value("Ann".getBytes()))
      .addWritesItem(new TransactionWrite().bucket("users").key("bob").delete(true));
    var written = db.runTransaction(create).execute().getWritten();
    equal(Error.fromJson(refusal(412, db.runTransaction(create)::execute)).getError().getFailed().get(0).getKey(), "ann");
    var reads = new Transaction().addReadsItem(new TransactionKey().bucket("users").key("ann"));
    var read = db.runTransaction(reads).execute().getValues().get(0);
    equal(read.getVersion(), written.get(0).getVersion());
    equal(new String(read.getValue()), "Ann");
  }

  static String refusal(int status, Callable<?> call) throws Exception {
    try {
      throw new AssertionError("not refused: " + call.call());
    } catch (ApiException error) {
      equal(error.getCode(), status);
      return error.getResponseBody();
    }
  }

  static void equal(Object got, Object wanted) {
    if (!got.equals(wanted)) throw new AssertionError("got " + got + ", wanted " + wanted);
  }
}
