package versus;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpServer;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.util.Map;

/** Lets the benchmark call a program's methods over HTTP on loopback, one at a time. */
final class Control {
  interface Method {
    String call(BufferedReader body) throws Exception;
  }

  /** Serves methods by their paths, and prints the URL. An exception becomes a response with status 500. */
  static void serve(Map<String, Method> methods) throws IOException {
    HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    methods.forEach((path, method) -> server.createContext(path, exchange -> {
      int status = 200;
      String result;
      try {
        result = method.call(new BufferedReader(new InputStreamReader(exchange.getRequestBody(), UTF_8)));
      } catch (Exception e) {
        status = 500;
        result = path + ": " + e;
      }
      exchange.sendResponseHeaders(status, 0);
      exchange.getResponseBody().write(result.getBytes(UTF_8));
      exchange.close();
    }));
    server.start();
    System.out.println("http://127.0.0.1:" + server.getAddress().getPort());
  }
}
